/**
 * Client-side routing. URLs have the form `/ui/<datacenter>/<page>/<names…>`, as in Consul, so existing bookmarks still
 * work.
 */

import { computed, signal } from '@preact/signals'
import { serverInfo } from '../server/facts.ts'
import { peerOfLocation } from '../server/traffic.ts'

export const PAGES = [
  'federation',
  'peers',
  'services',
  'traffic',
  'proxies',
  'nodes',
  'intentions',
  'kv',
  'config',
  'acls',
  'settings',
] as const
/** A page in the navigation. */
export type PageName = (typeof PAGES)[number]

/** Aliases for Consul UI pages that have a different name here. */
const PAGE_ALIASES: ReadonlyMap<string, PageName> = new Map([
  ['setting', 'settings'],
  // Consul's page for server health.
  ['overview', 'federation'],
])

/** The current route. */
export interface UiRoute {
  readonly datacenter: string
  /** The page segment of the URL, which is not necessarily one of PAGES. */
  readonly page: string
  /** The decoded URL segments after the page, e.g. `[service]` or `[service, "instances", node, id]`. */
  readonly names: readonly string[]
  readonly query: URLSearchParams
}

const href = signal(location.pathname + location.search)

/** Parses a URL. The defaults are the server's datacenter and the federation page. */
export function parseRoute(text: string): UiRoute {
  const { pathname, searchParams } = new URL(text, location.origin)
  const [datacenter = '', page = '', ...names] = pathname
    .replace(/^\/ui\/?/, '')
    .split('/')
    .map(decode)
  const named = PAGE_ALIASES.get(page) ?? (page || 'federation')
  return { datacenter: datacenter || serverInfo.datacenter, page: named, names, query: searchParams }
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}

export const currentRoute = computed(() => parseRoute(href.value))

/** Builds a page's URL. Names are percent-encoded. */
export function pageUrl(datacenter: string, page: PageName, ...names: readonly string[]): string {
  return `/ui/${[datacenter, page, ...names].map(encodeURIComponent).join('/')}`
}

/**
 * The URL of the current page in another datacenter. Nodes, instances, keys and auth methods are local to a datacenter,
 * so their pages fall back to the parent list.
 */
export function currentPageUrlInDatacenter(datacenter: string): string {
  const { page, names } = currentRoute.value
  const known = PAGES.find((name) => name === page) ?? 'federation'
  if (known === 'nodes' || known === 'kv') return pageUrl(datacenter, known)
  const isOfOne = known === 'acls' ? names[0] === 'auth-methods' : names[1] === 'instances'
  return pageUrl(datacenter, known, ...(isOfOne ? names.slice(0, 1) : names))
}

/** Navigates to a page of the UI. */
export function navigateTo(path: string): void {
  history.pushState(null, '', path)
  href.value = path
  scrollTo(0, 0)
  // Focus the heading, so that screen readers announce the new page and keyboard navigation continues from the heading.
  requestAnimationFrame(() => document.querySelector<HTMLElement>('h1')?.focus())
}

/** Changes the URL without adding a history entry. */
export function replaceUrl(path: string): void {
  history.replaceState(null, '', path)
  href.value = path
}

/** Sets a query parameter, or removes it if the value is empty, without adding a history entry. */
export function setQueryParameter(name: string, value: string): void {
  const url = new URL(href.value, location.origin)
  if (value === '') url.searchParams.delete(name)
  else url.searchParams.set(name, value)
  replaceUrl(url.pathname + url.search)
}

/** Intercepts internal links, so that navigation does not reload the page. */
export function interceptLinks(): void {
  addEventListener('popstate', () => {
    href.value = location.pathname + location.search
  })
  document.addEventListener('click', (event) => {
    const link = event.target instanceof Element ? event.target.closest('a') : null
    const isPlain = event.button === 0 && !event.ctrlKey && !event.metaKey && !event.shiftKey && !event.altKey
    if (!link || !isPlain || link.target !== '' || !link.pathname.startsWith('/ui/')) return
    if (link.origin !== location.origin) return
    event.preventDefault()
    navigateTo(link.pathname + link.search)
  })
}

/** The URL of one end of a call. A cluster peer's service has no page, so it leads to the list of peers. */
export const calledServiceUrl = (datacenter: string, ...names: readonly string[]): string =>
  peerOfLocation(datacenter)
    ? pageUrl(currentRoute.value.datacenter, 'peers')
    : pageUrl(datacenter, 'services', ...names)
