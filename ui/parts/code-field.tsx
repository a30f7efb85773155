/**
 * A code editor for JSON, YAML or HCL, with syntax highlighting and a marker on the line with an error.
 *
 * It is a plain textarea with transparent text on top of a highlighted copy, so keyboards, screen readers and the
 * browser's undo work normally.
 */
import type { ComponentChildren } from 'preact'
import { useEffect, useId, useState } from 'preact/hooks'
import type { Language, LineError } from './languages.ts'

/** Longer texts are not highlighted, because that would make typing lag. */
const MAX_COLOURED_CHARACTERS = 60_000

type Languages = typeof import('./languages.ts')
let loading: Promise<Languages | undefined> | undefined

/** Lazy-loads the syntax highlighter once. Until then, text is shown without highlighting. */
function useLanguages(): Languages | undefined {
  const [known, setKnown] = useState<Languages>()
  useEffect(() => {
    loading ??= import('./languages.ts').catch(() => {
      loading = undefined
      return undefined
    })
    void loading.then(setKnown)
  }, [])
  return known
}

export interface CodeBlockProps {
  readonly text: string
  /** The language to highlight; undefined for plain text. */
  readonly language: Language | undefined
}

export interface CodeFieldProps extends CodeBlockProps {
  readonly label: string
  readonly onInput: (text: string) => void
  readonly placeholder?: string
  /** An error reported by the server, with its line. Takes precedence over client-side errors. */
  readonly problem?: LineError | undefined
  /** The server's rejection message. If the message mentions a field, that field's line is marked. */
  readonly rejection?: string
  readonly isReadOnly?: boolean
  /** Extra content, rendered on the same line as the label, at the end. */
  readonly aside?: ComponentChildren
}

export function CodeField({
  label,
  text,
  language,
  onInput,
  placeholder,
  isReadOnly,
  aside,
  ...given
}: CodeFieldProps) {
  const id = useId()
  const languages = useLanguages()
  const isChecked = language !== undefined && text.trim() !== '' && text.length <= MAX_COLOURED_CHARACTERS
  const found = isChecked ? languages?.findSyntaxError(text, language) : undefined
  const {
    rejection = '',
    problem = found ?? (rejection === '' ? undefined : problemFromRejection(text, rejection, languages)),
  } = given
  return (
    <div class="code-field">
      <div class="heading">
        <label for={id}>{label}</label>
        {aside}
      </div>
      <div class="code-scroll">
        <div class="code">
          <Lines text={text} language={isChecked ? language : undefined} languages={languages} wrong={problem?.line} />
          <textarea
            id={id}
            spellcheck={false}
            autocapitalize="off"
            value={text}
            readOnly={isReadOnly}
            placeholder={placeholder}
            aria-invalid={problem !== undefined}
            aria-describedby={`${id}-problem`}
            onInput={(event) => onInput(event.currentTarget.value)}
          />
        </div>
      </div>
      <p class="wrong" id={`${id}-problem`} role="status">
        {problem && `${problem.line > 0 ? `Line ${problem.line}: ` : ''}${problem.text}`}
      </p>
    </div>
  )
}

function problemFromRejection(text: string, rejection: string, languages: Languages | undefined): LineError {
  return { line: languages?.lineOfRejectedField(rejection, text) ?? 0, text: rejection }
}

/** Shows read-only text with syntax highlighting. */
export function CodeBlock({ text, language }: CodeBlockProps) {
  const languages = useLanguages()
  return (
    <div class="code-scroll">
      <div class="code">
        <Lines text={text} language={language} languages={languages} />
      </div>
    </div>
  )
}

interface LinesProps extends CodeBlockProps {
  readonly languages: Languages | undefined
  readonly wrong?: number | undefined
}

function Lines({ text, language, languages, wrong }: LinesProps) {
  const lines =
    language !== undefined && languages !== undefined && text.length <= MAX_COLOURED_CHARACTERS
      ? languages.tokenizeLines(text, language)
      : text.split('\n').map((line) => [{ text: line, kind: '' }])
  return (
    <pre>
      {lines.map((pieces, index) => (
        <div key={index} class={index + 1 === wrong ? 'wrong-line' : undefined}>
          {pieces.map(({ text: part, kind }, at) =>
            kind === '' ? (
              part
            ) : (
              <span key={at} class={kind}>
                {part}
              </span>
            ),
          )}
        </div>
      ))}
    </pre>
  )
}
