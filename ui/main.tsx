/**
 * Entry point of the web UI: renders the application shell and starts client-side routing.
 */
import { render } from 'preact'
import { Frame } from './frame.tsx'
import { interceptLinks } from './parts/router.ts'
import { applyColours } from './server/settings.ts'

applyColours()
interceptLinks()
render(<Frame />, document.body)
