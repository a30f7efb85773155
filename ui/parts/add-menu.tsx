/**
 * A dropdown that adds the selected item. With a pointer, the item is added immediately. With the keyboard, the user
 * confirms with a button, because the arrow keys select every item that they pass.
 */
import { useRef, useState } from 'preact/hooks'

interface AddMenuProps {
  /** The dropdown's label, e.g. "Add a policy". */
  readonly label: string
  /** Pairs of value and label. */
  readonly options: Iterable<readonly [string, string]>
  readonly onAdd: (value: string) => void
}

export function AddMenu({ label, options, onAdd }: AddMenuProps) {
  const [chosen, setChosen] = useState('')
  const isTyping = useRef(false)
  const menu = useRef<HTMLSelectElement>(null)
  const add = (value: string) => {
    setChosen('')
    onAdd(value)
  }
  return (
    <span class="add-menu">
      <select
        ref={menu}
        aria-label={label}
        value={chosen}
        onPointerDown={() => {
          isTyping.current = false
        }}
        onKeyDown={() => {
          isTyping.current = true
        }}
        onChange={({ currentTarget }) => {
          const { value } = currentTarget
          if (isTyping.current) return setChosen(value)
          // Reset the dropdown to its label for the next selection.
          currentTarget.value = ''
          add(value)
        }}
      >
        <option value="">{label}…</option>
        {[...options].map(([value, name]) => (
          <option key={value} value={value}>
            {name}
          </option>
        ))}
      </select>
      {chosen !== '' && (
        <button
          type="button"
          class="small"
          onClick={() => {
            // The button is about to disappear, so move the focus to the dropdown.
            menu.current?.focus()
            add(chosen)
          }}
        >
          Add
        </button>
      )}
    </span>
  )
}
