/**
 * A virtualized list: only rows near the viewport are in the DOM, so thousands of rows cost no more to render than one
 * screenful.
 */
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'

/** Row height in pixels on wide and small screens. Must match `--row` in the style sheet. */
const ROW_PX = [48, 68] as const
const SMALL = matchMedia('(max-width: 760px)')
/** Overscan: rows rendered outside the viewport, so that Tab can reach them. */
const OVERSCAN_ROWS = 12

export interface RowListProps<T> {
  readonly label: string
  readonly items: readonly T[]
  readonly keyOf: (item: T) => string
  readonly children: (item: T) => ComponentChildren
}

/** Shows a list that scrolls with the page. */
export function RowList<T>({ label, items, keyOf, children }: RowListProps<T>) {
  const list = useRef<HTMLUListElement>(null)
  const [[first, last], setRange] = useState<readonly [number, number]>([0, 40])
  const height = ROW_PX[SMALL.matches ? 1 : 0]
  useEffect(() => {
    const updateRange = () => {
      const top = list.current?.getBoundingClientRect().top ?? 0
      const from = Math.max(0, Math.floor(-top / height) - OVERSCAN_ROWS)
      // For a list below the viewport, a negative end would select nearly all rows.
      const to = Math.max(0, Math.ceil((innerHeight - top) / height)) + OVERSCAN_ROWS
      setRange((range) => (range[0] === from && range[1] === to ? range : [from, to]))
    }
    updateRange()
    addEventListener('scroll', updateRange, { passive: true })
    addEventListener('resize', updateRange)
    return () => {
      removeEventListener('scroll', updateRange)
      removeEventListener('resize', updateRange)
    }
  }, [height])
  return (
    <ul class="rows" aria-label={label} ref={list} style={{ height: `${items.length * height}px` }}>
      {items.slice(first, last).map((item, index) => (
        <li
          key={keyOf(item)}
          aria-setsize={items.length}
          aria-posinset={first + index + 1}
          style={{ top: `${(first + index) * height}px` }}
        >
          {children(item)}
        </li>
      ))}
    </ul>
  )
}
