/**
 * A modal dialog that confirms an action and shows the error if it fails.
 */
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'

/** Props of a dialog, which is open for as long as it is rendered. */
export interface DialogProps {
  readonly title: string
  /** The label of the confirm button. If omitted, the dialog is purely informational. */
  readonly confirmLabel?: string | undefined
  readonly isDangerous?: boolean
  /** Performs the action with the form data. If it fails, the dialog stays open and shows the error. */
  readonly onDone: (form: FormData) => Promise<void>
  readonly onClose: () => void
  readonly children: ComponentChildren
}

export function Dialog({ title, confirmLabel, isDangerous, onDone, onClose, children }: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null)
  const [problem, setProblem] = useState('')
  const [isBusy, setBusy] = useState(false)
  useEffect(() => dialog.current?.showModal(), [])
  const submit = async (event: SubmitEvent) => {
    event.preventDefault()
    setBusy(true)
    try {
      await onDone(new FormData(event.currentTarget as HTMLFormElement))
      dialog.current?.close()
    } catch (thrown) {
      setProblem(thrown instanceof Error ? thrown.message : String(thrown))
      setBusy(false)
    }
  }
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <form onSubmit={submit}>
        <h2>{title}</h2>
        {children}
        {problem !== '' && (
          <p class="wrong" role="alert">
            {problem}
          </p>
        )}
        <footer>
          <button type="button" onClick={() => dialog.current?.close()}>
            {confirmLabel === undefined ? 'Close' : 'Cancel'}
          </button>
          {confirmLabel !== undefined && (
            <button type="submit" class={isDangerous ? 'danger' : 'main'} disabled={isBusy}>
              {confirmLabel}
            </button>
          )}
        </footer>
      </form>
    </dialog>
  )
}
