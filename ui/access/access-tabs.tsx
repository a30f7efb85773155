/**
 * The tabs shown above each of the ACL list pages.
 */

import { pageUrl } from '../parts/router.ts'
import { ACL_KINDS } from './access.ts'

/** Shows the tabs of the ACL pages. `current` is the active tab's URL segment */
export function AclTabs({ datacenter, current }: { readonly datacenter: string; readonly current: string }) {
  const titles = [...Object.entries(ACL_KINDS).map(([name, { title }]) => [name, title] as const), AUTH_METHODS]
  return (
    <nav class="tabs" aria-label="Access control">
      <ul>
        {titles.map(([name, title]) => (
          <li key={name}>
            <a href={pageUrl(datacenter, 'acls', name)} aria-current={name === current ? 'page' : undefined}>
              {title}
            </a>
          </li>
        ))}
      </ul>
    </nav>
  )
}

const AUTH_METHODS = ['auth-methods', 'Auth methods'] as const
