/**
 * Entry point of the web UI: renders the application shell and starts client-side routing.
 */
import { render } from 'preact'
import { AppShell } from './frame.tsx'
import { interceptLinks } from './parts/router.ts'
import { applyColourScheme } from './server/settings.ts'

applyColourScheme()
interceptLinks()
render(<AppShell />, document.body)
