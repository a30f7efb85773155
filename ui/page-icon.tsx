/**
 * The icons of the pages in the navigation.
 */
import type { PageName } from './parts/router.ts'

/** One SVG path per icon, in a 16 by 16 view box. */
const LINES: Readonly<Record<PageName, string>> = {
  // Linked datacenters.
  federation:
    'M5.6 8a1.9 1.9 0 1 1-3.8 0a1.9 1.9 0 1 1 3.8 0M14 3.7a1.9 1.9 0 1 1-3.8 0a1.9 1.9 0 1 1 3.8 0' +
    'M14 12.3a1.9 1.9 0 1 1-3.8 0a1.9 1.9 0 1 1 3.8 0M5.4 7.2l5-2.6M5.4 8.8l5 2.6',
  // Two overlapping circles.
  peers: 'M9.8 8a4 4 0 1 1-8 0a4 4 0 1 1 8 0M14.2 8a4 4 0 1 1-8 0a4 4 0 1 1 8 0',
  // A package.
  services: 'M8 1.8 13.5 4.9v6.2L8 14.2 2.5 11.1V4.9zM2.5 4.9 8 8l5.5-3.1M8 8v6.2',
  // A pulse.
  traffic: 'M1.5 8.5h2.8L6.3 3l3.4 10 2-4.5h2.8',
  // Arrows in both directions.
  proxies: 'M2 5.2h11.5M11 2.7l2.5 2.5L11 7.7M14 10.8H2.5M5 8.3l-2.5 2.5L5 13.3',
  // A server rack.
  nodes: 'M2 2.5h12v4.7H2zM2 8.8h12v4.7H2zM4.8 4.85h.01M4.8 11.15h.01',
  // A shield with a check mark.
  intentions: 'M8 1.8 13 3.6v4c0 3.1-2 5.3-5 6.6-3-1.3-5-3.5-5-6.6v-4zM5.8 7.9l1.6 1.6 2.9-3',
  // Braces.
  kv:
    'M6 2.5c-1.6 0-2 .7-2 2v1.7C4 7.3 3.4 8 2.4 8c1 0 1.6.7 1.6 1.8v1.7c0 1.3.4 2 2 2' +
    'M10 2.5c1.6 0 2 .7 2 2v1.7c0 1.1.6 1.8 1.6 1.8-1 0-1.6.7-1.6 1.8v1.7c0 1.3-.4 2-2 2',
  // Sliders.
  config:
    'M2 4.6h6.4M12.2 4.6H14M12.2 4.6a1.9 1.9 0 1 1-3.8 0a1.9 1.9 0 1 1 3.8 0' +
    'M2 11.4h1.8M7.6 11.4H14M7.6 11.4a1.9 1.9 0 1 1-3.8 0a1.9 1.9 0 1 1 3.8 0',
  // A lock.
  acls: 'M3.2 7.2h9.6v6.5H3.2zM5.3 7.2V5a2.7 2.7 0 0 1 5.4 0v2.2M8 9.9v1.2',
  // A gear.
  settings:
    'M12.4 8a4.4 4.4 0 1 1-8.8 0a4.4 4.4 0 1 1 8.8 0M9.7 8a1.7 1.7 0 1 1-3.4 0a1.7 1.7 0 1 1 3.4 0' +
    'M8 3.6V1.7M8 14.3v-1.9M3.6 8H1.7M14.3 8h-1.9M4.9 4.9 3.5 3.5M12.5 12.5l-1.4-1.4M4.9 11.1l-1.4 1.4M12.5 3.5l-1.4 1.4',
}

/** Draws a page's icon. It is decorative, since the page's name is shown next to it. */
export function PageIcon({ page }: { readonly page: PageName }) {
  return (
    <svg viewBox="0 0 16 16" aria-hidden="true">
      <path d={LINES[page]} />
    </svg>
  )
}
