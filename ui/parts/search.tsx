/**
 * Search, filters and sorting for lists. The state is stored in the URL, so that it can be shared.
 */

import { formatCountOfTotal } from './parts.tsx'
import { currentRoute, setQueryParameter } from './router.ts'
import { RowList, type RowListProps } from './rows.tsx'

/** A filter with a fixed set of options. */
export interface ListFilter {
  /** The name of the URL query parameter that holds the filter's value. */
  readonly name: string
  readonly label: string
  /** The options' labels, by value. The default is `*`, or else the first option. */
  readonly options: Readonly<Record<string, string>>
}

/**
 * Returns the options' values, with the default first. `*` is moved to the front explicitly, because JavaScript lists
 * numeric object keys before all others.
 */
function valuesOf({ options }: ListFilter): string[] {
  return Object.keys(options).sort((one, other) => Number(other === '*') - Number(one === '*'))
}

/** A filter's current value from the URL. */
export function selectedFilterValue(filter: ListFilter): string {
  const [first = ''] = valuesOf(filter)
  const value = currentRoute.value.query.get(filter.name) ?? first
  return Object.hasOwn(filter.options, value) ? value : first
}

/** The current search text, in lower case. */
export function searchText(): string {
  return (currentRoute.value.query.get('search') ?? '').toLowerCase()
}

/** A search field with filters next to it. */
export function SearchBar({ label, choices }: { readonly label: string; readonly choices: readonly ListFilter[] }) {
  return (
    <search class="search">
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={currentRoute.value.query.get('search') ?? ''}
        onInput={(event) => setQueryParameter('search', event.currentTarget.value)}
      />
      {choices.map((choice) => (
        <FilterSelect key={choice.name} filter={choice} />
      ))}
    </search>
  )
}

/** A labeled menu of a filter's options. Its parent needs the class `search`. */
export function FilterSelect({ filter }: { readonly filter: ListFilter }) {
  return (
    <label>
      <span>{filter.label}</span>
      <select
        value={selectedFilterValue(filter)}
        onChange={({ currentTarget: { value } }) => {
          setQueryParameter(filter.name, value === valuesOf(filter)[0] ? '' : value)
        }}
      >
        {valuesOf(filter).map((value) => (
          <option key={value} value={value}>
            {filter.options[value]}
          </option>
        ))}
      </select>
    </label>
  )
}

interface FilteredRowsProps<T> extends RowListProps<T> {
  /** The total number of items before filtering. */
  readonly all: number
  /** The singular noun for an item, e.g. "node". */
  readonly one: string
  /** The plural noun, if it is irregular. */
  readonly many?: string
}

/** Shows a filtered list with its count out of the total. */
export function FilteredRows<T>({ all, one, many, ...rows }: FilteredRowsProps<T>) {
  return (
    <>
      <p class="soft" role="status">
        {formatCountOfTotal(rows.items.length, all, one, many)}
      </p>
      {rows.items.length === 0 ? <NothingFound /> : <RowList {...rows} />}
    </>
  )
}

/** Query parameters that are not filters. The "Show all" action does not clear them. */
const NON_FILTER_PARAMETERS = new Set(['in', 'sort', 'from', 'to'])

/** The empty state of a list whose filters match nothing. */
export function NothingFound() {
  const showAll = () => {
    for (const name of [...currentRoute.value.query.keys()])
      if (!NON_FILTER_PARAMETERS.has(name)) setQueryParameter(name, '')
  }
  return (
    <div class="notice">
      <h2>No matches</h2>
      <button type="button" onClick={showAll}>
        Show all
      </button>
    </div>
  )
}
