/**
 * Components shared by record editors: the edit conflict banner and the form buttons.
 */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'

/** The status text while a form is saving. */
export const SAVING_STATUS_TEXT = 'Saving…'

/** Warns that another client has changed the record, and offers to merge that client's changes. */
export function ConflictBanner({ onMerge }: { readonly onMerge: () => Promise<void> }) {
  const [problem, setProblem] = useState('')
  const take = () => onMerge().catch((thrown: Error) => setProblem(thrown.message))
  return (
    <div class="banner warning" role="alert">
      <p>Someone else changed this while you were editing. Merge their changes before you save.</p>
      <p class="actions">
        <button type="button" onClick={take}>
          Merge their changes
        </button>
        <span class="soft">If you both changed the same field, their value replaces yours.</span>
      </p>
      {problem !== '' && <p class="wrong">{problem}</p>}
    </div>
  )
}

interface EditorButtonsProps {
  readonly isNew: boolean
  /** Disables the save button. */
  readonly isDisabled?: boolean
  /** The result of the last save. */
  readonly statusText: string
  /** Called when the user clicks the delete button. Omit this prop if the record cannot be deleted. */
  readonly onDelete?: (() => void) | undefined
  /** Additional buttons. */
  readonly children?: ComponentChildren
}

/** The form footer: save button, status text and delete button. */
export function EditorButtons({ isNew, isDisabled = false, statusText, onDelete, children }: EditorButtonsProps) {
  return (
    <footer>
      <button type="submit" class="main" disabled={isDisabled}>
        {isNew ? 'Create' : 'Save'}
      </button>
      {children}
      <span role="status">{statusText}</span>
      {onDelete && (
        <button type="button" class="danger last" onClick={onDelete}>
          Delete
        </button>
      )}
    </footer>
  )
}
