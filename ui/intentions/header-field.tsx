/**
 * Form row for an HTTP header match in an L7 intention.
 */
import type { HeaderCondition } from '../server/responses.ts'

/** Header match types, keyed by their API field. */
const COMPARISONS = {
  Present: 'is present',
  Exact: 'is exactly',
  Prefix: 'begins with',
  Suffix: 'ends with',
  Contains: 'contains',
  Regex: 'matches',
} as const
type Comparison = keyof typeof COMPARISONS
const NAMES = Object.keys(COMPARISONS) as readonly Comparison[]

interface HeaderProps {
  readonly header: HeaderCondition
  readonly onChange: (header: HeaderCondition) => void
  readonly onRemove: () => void
}

export function HeaderMatchRow({ header, onChange, onRemove }: HeaderProps) {
  const { Name, Invert, IgnoreCase } = header
  const comparison = NAMES.find((name) => header[name] !== undefined) ?? 'Present'
  const value = comparison === 'Present' ? '' : (header[comparison] ?? '')
  const become = (next: Comparison, text: string) => {
    const what = next === 'Present' ? { Present: true } : { [next]: text }
    onChange({ Name, ...(Invert && { Invert }), ...(IgnoreCase && { IgnoreCase }), ...what })
  }
  return (
    <div class="condition">
      <span>and the header</span>
      <input
        aria-label="Header name"
        placeholder="x-name"
        required
        spellcheck={false}
        value={Name}
        onInput={({ currentTarget }) => onChange({ ...header, Name: currentTarget.value })}
      />
      <select
        aria-label={`Match type for header ${Name}`}
        value={`${Invert ? '!' : ''}${comparison}`}
        onChange={({ currentTarget }) => {
          const isNot = currentTarget.value.startsWith('!')
          const next = currentTarget.value.replace('!', '') as Comparison
          const what = next === 'Present' ? { Present: true } : { [next]: value }
          onChange({ Name, ...(isNot && { Invert: true }), ...(IgnoreCase && { IgnoreCase }), ...what })
        }}
      >
        {NAMES.map((name) => (
          <option key={name} value={name}>
            {COMPARISONS[name]}
          </option>
        ))}
        {NAMES.map((name) => (
          <option key={name} value={`!${name}`}>
            not: {COMPARISONS[name]}
          </option>
        ))}
      </select>
      {comparison !== 'Present' && (
        <input
          aria-label={`Value of header ${Name}`}
          required
          spellcheck={false}
          value={value}
          onInput={({ currentTarget }) => become(comparison, currentTarget.value)}
        />
      )}
      <button type="button" class="small" aria-label={`Remove the header ${Name}`} onClick={onRemove}>
        ×
      </button>
    </div>
  )
}
