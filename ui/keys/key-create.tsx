/**
 * The form for creating a KV key or folder.
 */
import { useState } from 'preact/hooks'
import { CodeField } from '../parts/code-field.tsx'
import { MissingPermissionBanner, usePermission } from '../parts/permissions.tsx'
import { navigateTo } from '../parts/router.ts'
import { guessLanguage, kvApiPath, kvPageUrl, putOrDeleteKvKey } from './keys.ts'

interface CreateProps {
  readonly datacenter: string
  /** The parent folder; empty for the root. */
  readonly folder: string
}

/** Creates a key, or a folder if the name ends in a slash. Never overwrites an existing key or folder. */
export function CreateKvKeyForm({ datacenter, folder }: CreateProps) {
  const [name, setName] = useState('')
  const [value, setValue] = useState('')
  const [problem, setProblem] = useState('')
  const key = folder + name
  const mayWrite = usePermission({ datacenter, right: 'key:write', on: key })
  const isFolder = name.endsWith('/')
  const submit = async (event: SubmitEvent) => {
    event.preventDefault()
    try {
      const made = await putOrDeleteKvKey(kvApiPath(datacenter, key), 0, { method: 'PUT', body: isFolder ? '' : value })
      if (made) navigateTo(kvPageUrl(datacenter, key))
      else
        setProblem(`This ${isFolder ? 'folder' : 'key'} already exists: choose another name, or open the existing one.`)
    } catch (thrown) {
      setProblem(`Not created: ${(thrown as Error).message}`)
    }
  }
  return (
    <form onSubmit={submit}>
      <label>
        {folder === '' ? 'Key' : 'Key in this folder'}
        <input
          value={name}
          required
          autocomplete="off"
          spellcheck={false}
          aria-describedby="folders"
          onInput={(event) => {
            setName(event.currentTarget.value)
            setProblem('')
          }}
        />
      </label>
      <p class="soft" id="folders">
        Slashes separate folders: <code>app/colour</code> is a key in the folder <code>app</code>. End the name with a
        slash to create an empty folder.
      </p>
      {!isFolder && <CodeField label="Value" text={value} language={guessLanguage(name, value)} onInput={setValue} />}
      {!mayWrite && <MissingPermissionBanner right="key:write" on={key} />}
      <footer>
        <button type="submit" class="main" disabled={!mayWrite}>
          {isFolder ? 'Create the folder' : 'Create'}
        </button>
        <button type="button" onClick={() => navigateTo(kvPageUrl(datacenter, folder))}>
          Cancel
        </button>
        <span class="wrong" role="alert">
          {problem}
        </span>
      </footer>
    </form>
  )
}
