/**
 * The site's script: the search, the menu of narrow windows, and the buttons that copy code.
 */
import { createSearch, type Hit, type Passage } from '../src/cli/manual-search.ts'
import { htmlPathOf } from './addresses.ts'

const COPIED_MS = 1_500
const toRoot = document.body.dataset.root ?? ''

function required<T extends HTMLElement>(selector: string): T {
  const found = document.querySelector<T>(selector)
  if (found === null) throw new Error(`The page has no ${selector}`)
  return found
}

const element = <Tag extends keyof HTMLElementTagNameMap>(tag: Tag, properties: Partial<HTMLElementTagNameMap[Tag]>) =>
  Object.assign(document.createElement(tag), properties)

/** A page from the file system can load a script, but cannot fetch JSON. */
const loadPassages = () =>
  new Promise<readonly Passage[]>((resolve, reject) => {
    const onload = () => resolve(Reflect.get(globalThis, 'passages'))
    document.head.append(element('script', { src: `${toRoot}assets/passages.js`, onload, onerror: reject }))
  })

function renderHit({ address, title, excerpt }: Hit): HTMLElement {
  const link = element('a', { href: toRoot + htmlPathOf(address) })
  link.append(element('strong', { textContent: title }), element('span', { textContent: excerpt }))
  const item = element('li', {})
  item.append(link)
  return item
}

function setUpSearch(): void {
  const form = required('#search')
  const input = required<HTMLInputElement>('#search input')
  const list = required('#hits')
  let search: Promise<(query: string) => readonly Hit[]> | undefined
  const show = async () => {
    search ??= loadPassages().then(createSearch)
    const hits = (await search)(input.value).map(renderHit)
    list.replaceChildren(
      ...(hits.length > 0 ? hits : [element('li', { textContent: 'No page contains these words.' })]),
    )
    list.hidden = input.value.trim() === ''
  }
  input.addEventListener('focus', show)
  input.addEventListener('input', show)
  form.addEventListener('submit', async (event) => {
    event.preventDefault()
    await show()
    list.querySelector('a')?.click()
  })
  form.addEventListener('keydown', (event) => {
    if (event.key === 'Escape') list.hidden = true
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (step === undefined) return
    event.preventDefault()
    const stops: HTMLElement[] = [input, ...list.querySelectorAll('a')]
    stops[stops.indexOf(event.target as HTMLElement) + step]?.focus()
  })
  document.addEventListener('click', ({ target }) => {
    if (target !== input) list.hidden = true
  })
  document.addEventListener('keydown', (event) => {
    if (event.key !== '/' || event.target === input) return
    event.preventDefault()
    input.focus()
  })
}

/** From a block that shows output, a button copies only the commands. */
function addCopyButtons(): void {
  for (const block of document.querySelectorAll('.code')) {
    const commands = [...block.querySelectorAll('.command')].map(({ textContent }) => `${textContent}\n`).join('')
    const text = commands || (block.querySelector('code')?.textContent ?? '')
    const button = element('button', { type: 'button', textContent: 'Copy' })
    button.addEventListener('click', async () => {
      await navigator.clipboard.writeText(text)
      button.textContent = 'Copied'
      setTimeout(() => button.replaceChildren('Copy'), COPIED_MS)
    })
    block.append(button)
  }
}

const menu = required('#menu')
menu.addEventListener('click', () => {
  menu.ariaExpanded = String(document.body.classList.toggle('has-menu'))
})
document.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest' })
setUpSearch()
// A page that is served without TLS has no clipboard.
if (isSecureContext) addCopyButtons()
