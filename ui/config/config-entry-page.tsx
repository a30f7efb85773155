/**
 * Pages to create a config entry from an example and to edit one. Entries managed by a Kubernetes custom resource are
 * read-only.
 */
import { useState } from 'preact/hooks'
import { CodeBlock, CodeField } from '../parts/code-field.tsx'
import { ManagedByKubernetesNotice, useUndoneEdit } from '../parts/kubernetes.tsx'
import { OwnEntryNotice, useOwnEntries } from '../parts/own-entries.tsx'
import { Page, QueryResultView } from '../parts/parts.tsx'
import { MissingPermissionBanner, usePermission } from '../parts/permissions.tsx'
import { currentRoute, navigateTo, pageUrl } from '../parts/router.ts'
import { TextEditor } from '../parts/text-editor.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath, apiRequest, withQueryParams } from '../server/request.ts'
import type { ConfigEntry } from '../server/responses.ts'
import {
  CONFIG_ENTRIES_PATH,
  CONFIG_READ_PERMISSIONS,
  CREATABLE_ENTRY_KINDS,
  configEntryApiName,
  entryKindDescription,
  exampleEntryJson,
  fetchPrimaryModifyIndex,
  formatEntryJson,
  parseConfigEntry,
  requiredWritePermission,
  writeConfigEntry,
} from './config-entry.ts'

const LABEL = 'Config entry (JSON)'

interface EntryProps {
  readonly datacenter: string
  readonly kind: string
  readonly name: string
}

/** Shows the datacenter's own entry if it has one, and the federation's. */
export function ConfigEntryPage({ datacenter, kind, name }: EntryProps) {
  const [own] = useOwnEntries(datacenter, kind, name)
  return (
    <Page title={name} datacenter={datacenter} above={<a href={pageUrl(datacenter, 'config')}>Config entries</a>}>
      <p class="soft">
        <bdi class="badge">{kind}</bdi> {entryKindDescription(kind)}
      </p>
      {own && (
        <>
          <OwnEntryNotice datacenter={datacenter} own={own} />
          <h2>
            In effect in <bdi>{datacenter}</bdi>
          </h2>
          <CodeBlock text={formatEntryJson(own.Entry)} language="json" />
          <h2>The federation's entry</h2>
        </>
      )}
      {own && !own.FederationDigest ? (
        <p class="soft">The federation has no such entry.</p>
      ) : (
        <FederationEntry datacenter={datacenter} kind={kind} name={name} />
      )}
    </Page>
  )
}

/** The federation's entry is editable unless a custom resource manages it. */
function FederationEntry({ datacenter, kind, name }: EntryProps) {
  const path = apiPath(datacenter, CONFIG_ENTRIES_PATH, kind, name)
  const live = useLiveQuery<ConfigEntry>(path)
  const undone = useUndoneEdit(datacenter, kind, name, live.value?.Meta)
  const needed = requiredWritePermission(kind, name)
  const mayWrite = usePermission({ datacenter, ...needed })
  return (
    <QueryResultView live={live} needs={CONFIG_READ_PERMISSIONS}>
      {(entry) =>
        undone ? (
          <>
            <ManagedByKubernetesNotice undone={undone} />
            <CodeBlock text={formatEntryJson(entry)} language="json" />
          </>
        ) : (
          <>
            {!mayWrite && <MissingPermissionBanner {...needed} />}
            <p class="soft">Changes apply in every datacenter that has no entry of its own.</p>
            <TextEditor
              label={LABEL}
              what={`${kind} ${name}`}
              text={formatEntryJson(entry)}
              language="json"
              version={entry.ModifyIndex}
              isReadOnly={!mayWrite}
              save={async (typed) => {
                const named = entry.Name === undefined ? {} : { Name: name }
                const changed = { ...parseConfigEntry(typed), Kind: kind, ...named }
                const cas = await fetchPrimaryModifyIndex(entry)
                return cas !== undefined && writeConfigEntry(datacenter, changed, cas)
              }}
              remove={async () => {
                const cas = await fetchPrimaryModifyIndex(entry)
                if (cas === undefined) return false
                return (await (await apiRequest(withQueryParams(path, { cas }), { method: 'DELETE' })).json()) === true
              }}
              onDeleted={() => navigateTo(pageUrl(datacenter, 'config'))}
            />
          </>
        )
      }
    </QueryResultView>
  )
}

/**
 * The ACL permission needed to write the config entry in `text`. If `text` does not parse, the kind of the selected
 * example is assumed.
 */
function permissionFor(text: string, kind: string) {
  try {
    const entry = parseConfigEntry(text)
    return requiredWritePermission(entry.Kind, configEntryApiName(entry))
  } catch {
    return requiredWritePermission(kind, '')
  }
}

export function CreateConfigEntry({ datacenter }: { readonly datacenter: string }) {
  const [kind, setKind] = useState(currentRoute.value.query.get('kind') ?? 'service-defaults')
  const [text, setText] = useState(exampleEntryJson(kind))
  const [rejection, setRejection] = useState('')
  const isExample = text === exampleEntryJson(kind)
  const needed = permissionFor(text, kind)
  const mayWrite = usePermission({ datacenter, ...needed })
  const submit = async (event: SubmitEvent) => {
    event.preventDefault()
    try {
      const entry = parseConfigEntry(text)
      if (!(await writeConfigEntry(datacenter, entry, 0)))
        throw new Error('This config entry already exists: edit it instead')
      navigateTo(pageUrl(datacenter, 'config', entry.Kind, configEntryApiName(entry)))
    } catch (thrown) {
      setRejection((thrown as Error).message)
    }
  }
  return (
    <Page
      title="Create a config entry"
      datacenter={datacenter}
      above={<a href={pageUrl(datacenter, 'config')}>Config entries</a>}
    >
      <form onSubmit={submit}>
        <label>
          Start from the example for
          <select
            value={kind}
            aria-describedby="about"
            onChange={({ currentTarget }) => {
              const { value } = currentTarget
              setKind(value)
              // Switch to the new kind's example, unless the user has edited the text.
              if (isExample) setText(exampleEntryJson(value))
              setRejection('')
            }}
          >
            {CREATABLE_ENTRY_KINDS.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
        <p class="soft" id="about">
          {entryKindDescription(kind)}
        </p>
        <CodeField
          label={LABEL}
          text={text}
          language="json"
          rejection={rejection}
          aside={
            !isExample && (
              <button type="button" class="small" onClick={() => setText(exampleEntryJson(kind))}>
                Reset to the example
              </button>
            )
          }
          onInput={(typed) => {
            setText(typed)
            setRejection('')
          }}
        />
        {!mayWrite && <MissingPermissionBanner {...needed} />}
        <footer>
          <button type="submit" class="main" disabled={!mayWrite}>
            Create
          </button>
          <span role="status">{rejection !== '' && 'Not created.'}</span>
        </footer>
      </form>
    </Page>
  )
}
