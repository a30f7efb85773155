/**
 * Tabs within a page, each with its own URL.
 */

/** A tab's URL, title and optional item count. */
export interface Tab {
  readonly href: string
  readonly title: string
  readonly count?: number | undefined
}

/** Renders the tab links, plus a hidden heading that names the active tab for screen readers. */
export function Tabs({
  label,
  tabs,
  at,
}: {
  readonly label: string
  readonly tabs: readonly Tab[]
  readonly at: string
}) {
  return (
    <>
      <nav class="tabs" aria-label={label}>
        <ul>
          {tabs.map(({ href, title, count }) => (
            <li key={href}>
              <a href={href} aria-current={href === at ? 'page' : undefined}>
                {title}
                {count !== undefined && <span class="many">{count}</span>}
              </a>
            </li>
          ))}
        </ul>
      </nav>
      <h2 class="unseen">{tabs.find(({ href }) => href === at)?.title}</h2>
    </>
  )
}
