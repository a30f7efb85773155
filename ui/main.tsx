/**
 * Entry point of the web UI: renders the application shell and starts client-side routing.
 */
import { render } from 'preact'
import { AppShell } from './frame.tsx'
import { resumeLogin } from './parts/login.tsx'
import { interceptLinks } from './parts/router.ts'
import { applyColourScheme } from './server/settings.ts'

applyColourScheme()
interceptLinks()
void resumeLogin().then(() => render(<AppShell />, document.body))
