/**
 * A text editor with optimistic concurrency: a save only overwrites the version that the user has seen, so no update is
 * lost.
 */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { CodeField } from './code-field.tsx'
import { Dialog } from './dialog.tsx'
import type { Language } from './languages.ts'

/** A versioned text, with callbacks to save and delete it. */
export interface TextEditorProps {
  /** The field's label, e.g. "Value". */
  readonly label: string
  /** The name shown in the delete confirmation, e.g. "app/colour". */
  readonly what: string
  /** The current text; undefined if the value cannot be edited as text. */
  readonly text: string | undefined
  /** Shown if the value cannot be edited as text. */
  readonly instead?: ComponentChildren
  readonly language: Language | undefined
  /** Extra content, rendered on the same line as the label, at the end. */
  readonly aside?: ComponentChildren
  readonly version: number
  /** Set if the user's token cannot change the text. */
  readonly isReadOnly: boolean
  /** Saves the text with check-and-set against the version `over`, and returns whether the save succeeded. */
  readonly save: (text: string, over: number) => Promise<boolean>
  /** Deletes the text with check-and-set against the version `over`, and returns whether the deletion succeeded. */
  readonly remove: (over: number) => Promise<boolean>
  readonly onDeleted: () => void
}

export function TextEditor({ label, what, text: newest, version, language, ...props }: TextEditorProps) {
  const { instead, aside, isReadOnly, save, remove, onDeleted } = props
  // `base` is the version that the user's edit started from. It does not change when other clients write.
  const [base, setBase] = useState({ text: newest, version })
  const [typed, setTyped] = useState<string>()
  const [statusText, setStatusText] = useState('')
  const [rejection, setRejection] = useState('')
  const [isDeleting, setDeleting] = useState(false)
  const [saved, setSaved] = useState({ text: '', over: Number.NaN })
  // After a save, the saved text is shown until the server sends the new version.
  const isSavePending = saved.over === version
  const text = isSavePending ? saved.text : newest
  const isEdited = typed !== undefined
  const hasConflict = isEdited && version !== base.version && newest !== base.text

  const edit = (value: string) => {
    if (!isEdited) setBase({ text, version })
    setTyped(value)
    setStatusText('')
    setRejection('')
  }
  const submit = async (event: SubmitEvent) => {
    event.preventDefault()
    try {
      // Saving against the latest version is safe, because an unresolved conflict disables the save button.
      if (await save(typed ?? '', version)) {
        setSaved({ text: typed ?? '', over: version })
        setTyped(undefined)
        setStatusText('Saved.')
      } else setStatusText('Not saved: someone else has changed it in the meantime.')
    } catch (thrown) {
      setStatusText('Not saved.')
      setRejection((thrown as Error).message)
    }
  }
  const removeShown = async () => {
    if (!(await remove(version))) throw new Error('Not deleted: someone else has changed it in the meantime')
    onDeleted()
  }
  return (
    <>
      {hasConflict && (
        <div class="banner warning" role="alert">
          <p>Someone else changed this while you were editing. Their version:</p>
          <pre>{newest ?? 'binary value'}</pre>
          <p class="actions">
            <button type="button" onClick={() => setTyped(undefined)}>
              Use their version
            </button>
            <button type="button" onClick={() => setBase({ text: newest, version })}>
              Keep mine and overwrite theirs
            </button>
          </p>
        </div>
      )}
      <form onSubmit={submit}>
        {text === undefined ? (
          instead
        ) : (
          <CodeField
            label={label}
            text={typed ?? text}
            language={language}
            rejection={rejection}
            isReadOnly={isReadOnly}
            aside={aside}
            onInput={edit}
          />
        )}
        {!isReadOnly && (
          <footer>
            {text !== undefined && (
              <button type="submit" class="main" disabled={!isEdited || hasConflict || isSavePending}>
                Save
              </button>
            )}
            <span role="status">{statusText}</span>
            <button type="button" class="danger last" onClick={() => setDeleting(true)}>
              Delete
            </button>
          </footer>
        )}
      </form>
      {isDeleting && (
        <Dialog
          title="Delete this?"
          confirmLabel="Delete"
          isDangerous
          onDone={removeShown}
          onClose={() => setDeleting(false)}
        >
          <p>
            <bdi>{what}</bdi> and its contents will be deleted.
          </p>
        </Dialog>
      )}
    </>
  )
}
