/**
 * A multi-select field: selected items are removable chips, and a dropdown offers the rest.
 */
import { AddMenu } from './add-menu.tsx'

/** Props of the multi-select. `options` maps values to labels. */
export interface MultiSelectProps {
  readonly label: string
  /** The dropdown's label, e.g. "Add a policy". */
  readonly addLabel: string
  readonly values: readonly string[]
  readonly options: ReadonlyMap<string, string>
  /** Shown while nothing is selected. */
  readonly none?: string
  readonly onChange: (values: readonly string[]) => void
}

export function MultiSelect({ label, addLabel, values, options, none, onChange }: MultiSelectProps) {
  const nothing = none ?? (options.size === 0 ? 'None available.' : '')
  const others = [...options].filter(([value]) => !values.includes(value))
  return (
    <fieldset class="chosen">
      <legend>{label}</legend>
      {values.length === 0 && nothing !== '' && <span class="soft">{nothing}</span>}
      {values.map((value) => {
        const name = options.get(value) ?? value
        return (
          <span key={value} class="chip">
            <bdi>{name}</bdi>
            <button
              type="button"
              aria-label={`Remove ${name}`}
              onClick={() => onChange(values.filter((other) => other !== value))}
            >
              ×
            </button>
          </span>
        )
      })}
      {others.length > 0 && (
        <AddMenu label={addLabel} options={others} onAdd={(value) => onChange([...values, value])} />
      )}
    </fieldset>
  )
}
