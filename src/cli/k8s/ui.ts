/**
 * `hanse k8s ui`: opens a cluster's web UI in the user's browser, signed in.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import { releaseNamespaceFromFlags, withCluster } from '../cluster-context.ts'
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { KUBERNETES_CLUSTER_FLAGS } from '../k8s-flags.ts'
import { openBrowser } from '../open-browser.ts'

const MAX_PORT = 65_535

/** Other users can read a process's arguments, so the browser gets a private file that redirects to the link. */
async function openPrivately(link: string, folder: string, { env, warn }: CommandContext): Promise<void> {
  const file = join(folder, 'sign-in.html')
  writeFileSync(file, `<!doctype html><meta http-equiv="refresh" content="0;url=${link}">`, { mode: 0o600 })
  if (!(await openBrowser(pathToFileURL(file), env))) warn('No browser could be started. Open the link yourself.')
}

export const command: Command = {
  name: 'k8s ui',
  help: `Serves the cluster's web UI on a port of 127.0.0.1 until you press Ctrl-C, and opens it in your browser, signed in with your
Kubernetes role. The command keeps the ACL token and renews it. Its link works for one browser, within 5 minutes; if a second
browser uses the link, the session ends.`,
  flags: {
    ...KUBERNETES_CLUSTER_FLAGS,
    ...HTTP_CLIENT_FLAGS,
    context: { kind: 'string', value: 'name', help: 'kubeconfig context (default: the current context)' },
    port: { kind: 'number', value: 'number', help: 'Local port (default: a free one)' },
    'no-browser': { kind: 'bool', help: 'Only print the link' },
  },
  run(context) {
    const { flags, print, warn } = context
    const port = flags.number('port') ?? 0
    if (port < 0 || port > MAX_PORT) throw cliError('FLAG_VALUE', { flag: 'port', value: `${port}`, wanted: 'a port' })
    const namespace = flags.string('namespace') ?? releaseNamespaceFromFlags(flags)
    return withCluster(command, context, namespace, async (cluster) => {
      const { serveUi } = await import('#k8s-commands')
      const access = await cluster.access()
      const hasToken = flags.has('token') || flags.has('token-file')
      const who = hasToken
        ? 'with your token'
        : access === 'management-token'
          ? 'with the management token'
          : `as ${access}`
      const label = `Signed in to ${cluster.tools.name} ${who}`
      const folder = flags.bool('no-browser') ? undefined : mkdtempSync(join(tmpdir(), 'hanse-ui-'))
      const onListening = async (link: string) => {
        warn(`${label}. Press Ctrl-C to end the session. This link works for one browser:`)
        print(link)
        if (folder) await openPrivately(link, folder, context)
      }
      try {
        await serveUi(cluster, { port, label, onListening })
        return 0
      } finally {
        if (folder) rmSync(folder, { recursive: true, force: true })
      }
    })
  },
}
