/**
 * Editor for a KV key's value, which also shows the lock holder.
 */
import { useState } from 'preact/hooks'
import type { Language } from '../parts/languages.ts'
import { CopyableText, DefinitionList, pluralize, QueryResultView } from '../parts/parts.tsx'
import { MissingPermissionBanner, usePermission } from '../parts/permissions.tsx'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { TextEditor } from '../parts/text-editor.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath, withQueryParams } from '../server/request.ts'
import type { KvEntry, Session } from '../server/responses.ts'
import {
  decodeBase64,
  decodeUtf8,
  guessLanguage,
  kvApiPath,
  kvPageUrl,
  parentFolderOf,
  putOrDeleteKvKey,
} from './keys.ts'

/** Number of bytes shown for a binary value. */
const MAX_BYTES_SHOWN = 256

interface KeyProps {
  readonly datacenter: string
  readonly name: string
}

export function KvEditor({ datacenter, name }: KeyProps) {
  const live = useLiveQuery<readonly KvEntry[]>(kvApiPath(datacenter, name))
  return (
    <QueryResultView live={live} needs={`key:read on ${name}`}>
      {([entry]) => entry && <Editor datacenter={datacenter} name={name} entry={entry} />}
    </QueryResultView>
  )
}

function Editor({ datacenter, name, entry }: KeyProps & { readonly entry: KvEntry }) {
  const mayWrite = usePermission({ datacenter, right: 'key:write', on: name })
  const [chosen, setChosen] = useState<Language | 'text'>()
  const path = kvApiPath(datacenter, name)
  const bytes = decodeBase64(entry.Value)
  const decoded = decodeUtf8(bytes)
  // A key whose `Flags` exceeds Number.MAX_SAFE_INTEGER is read-only: JavaScript rounds the number, and saving would
  // write the rounded value.
  const text = Number.isSafeInteger(entry.Flags) ? decoded : undefined
  const language = chosen ?? guessLanguage(name, text ?? '') ?? 'text'
  return (
    <>
      {!mayWrite && <MissingPermissionBanner right="key:write" on={name} />}
      <DefinitionList
        rows={[
          ['Key', <CopyableText key="key" text={name} />],
          ['Locked by', entry.Session ? <Lock key="lock" datacenter={datacenter} session={entry.Session} /> : ''],
          ['Flags', entry.Flags === 0 ? '' : String(entry.Flags)],
        ]}
      />
      <TextEditor
        label="Value"
        what={entry.Key}
        text={text}
        instead={decoded === undefined ? <Bytes bytes={bytes} /> : <TextWithLargeFlags text={decoded} />}
        language={language === 'text' ? undefined : language}
        aside={<Languages chosen={language} onChoose={setChosen} />}
        version={entry.ModifyIndex}
        isReadOnly={!mayWrite}
        save={(body, over) =>
          putOrDeleteKvKey(withQueryParams(path, { flags: entry.Flags }), over, { method: 'PUT', body })
        }
        remove={(over) => putOrDeleteKvKey(path, over, { method: 'DELETE' })}
        onDeleted={() => navigateTo(kvPageUrl(datacenter, parentFolderOf(name)))}
      />
    </>
  )
}

interface LanguagesProps {
  readonly chosen: Language | 'text'
  readonly onChoose: (language: Language | 'text') => void
}

function Languages({ chosen, onChoose }: LanguagesProps) {
  return (
    <label class="beside">
      Language
      <select value={chosen} onChange={({ currentTarget }) => onChoose(currentTarget.value as Language | 'text')}>
        <option value="text">Plain text</option>
        <option value="json">JSON</option>
        <option value="yaml">YAML</option>
        <option value="hcl">HCL</option>
      </select>
    </label>
  )
}

/**
 * Shows the session that holds the key's lock, and links to the session's node page, where the session can be
 * destroyed.
 */
function Lock({ datacenter, session }: { readonly datacenter: string; readonly session: string }) {
  const { value } = useLiveQuery<readonly Session[]>(apiPath(datacenter, '/v1/session/info', session))
  const [held] = value ?? []
  return (
    <>
      {held && (
        <p>
          <bdi>{held.Name || 'A session'}</bdi> on{' '}
          <a href={pageUrl(datacenter, 'nodes', held.Node, 'lock-sessions')}>
            <bdi>{held.Node}</bdi>
          </a>
          {held.TTL && `, which expires unless renewed within ${held.TTL}`}
        </p>
      )}
      <CopyableText text={session} />
    </>
  )
}

/** Shows a binary value as read-only hex, since editing it as text would corrupt it. */
function Bytes({ bytes }: { readonly bytes: Uint8Array }) {
  const shown = Array.from(bytes.subarray(0, MAX_BYTES_SHOWN), (byte) => byte.toString(16).padStart(2, '0'))
  return (
    <section aria-label="Value">
      <p>
        This value is binary: {pluralize(bytes.length, 'byte')}. Editing it here would corrupt it; use the CLI or the
        API.
      </p>
      <pre>
        {shown.join(' ')}
        {bytes.length > MAX_BYTES_SHOWN && ' …'}
      </pre>
    </section>
  )
}

function TextWithLargeFlags({ text }: { readonly text: string }) {
  return (
    <section aria-label="Value">
      <p>This key’s flags are too large for the UI to preserve. To edit the value, use the CLI or the API.</p>
      <pre>{text}</pre>
    </section>
  )
}
