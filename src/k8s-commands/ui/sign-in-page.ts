/**
 * The page and the script with which a browser signs in to `hanse k8s ui`. The proxy serves them itself, so that they do not
 * depend on the servers' version.
 */

export const SIGN_IN_PATH = '/sign-in'
export const SESSION_SCRIPT_PATH = '/session.js'

/** Runs before the UI's own script, which is a module. */
export const withSessionScript = (page: string): string =>
  page.replace('</head>', `<script src="${SESSION_SCRIPT_PATH}"></script></head>`)

export const SIGN_IN_PAGE = withSessionScript(`<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="color-scheme" content="light dark"><title>Hanse</title></head>
<body><main><p role="status">Signing in…</p></main></body></html>`)

/**
 * localStorage belongs to one port, unlike a cookie, and lets further tabs share the session. The UI sends the token that
 * it finds in sessionStorage.
 */
export const SESSION_SCRIPT = `{
  const session = JSON.parse(localStorage.getItem('hanse-session'))
  const signIn = async () => {
    const code = location.hash.slice(1)
    history.replaceState(null, '', location.pathname)
    if (code === '') throw new Error('To sign in, run "hanse k8s ui" and open its link.')
    if (code !== session?.code) {
      const response = await fetch(location.pathname, { method: 'POST', headers: { 'X-Hanse-Code': code } })
      if (!response.ok) throw new Error(await response.text())
      localStorage.setItem('hanse-session', JSON.stringify({ ...(await response.json()), code }))
    }
    location.replace('/ui/')
  }
  if (location.pathname === '${SIGN_IN_PATH}') {
    const show = ({ message }) => (document.querySelector('p').textContent = message)
    for (const event of ['DOMContentLoaded', 'hashchange']) addEventListener(event, () => signIn().catch(show))
  } else if (session) {
    sessionStorage.setItem('hanse-token', session.secret)
    document.documentElement.dataset.signedIn = session.label
  } else location.replace('${SIGN_IN_PATH}')
}
`
