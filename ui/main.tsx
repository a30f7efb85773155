/**
 * Entry point of the web UI: renders the application shell and starts client-side routing.
 */
import { render } from 'preact'
import { Frame } from './frame.tsx'
import { followLinks } from './parts/address.ts'
import { applyColours } from './server/settings.ts'

applyColours()
followLinks()
render(<Frame />, document.body)
