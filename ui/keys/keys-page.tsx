/**
 * The KV store pages. A folder's URL ends in a slash, a key's in "/edit", and the creation form's in "/create".
 */
import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { Notice, Page, pluralize, QueryResultView } from '../parts/parts.tsx'
import { useOffer } from '../parts/permissions.tsx'
import { navigateTo } from '../parts/router.ts'
import { FilteredRows, SearchBar, searchText } from '../parts/search.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiRequest, RequestError } from '../server/request.ts'
import { CreateKvKeyForm } from './key-create.tsx'
import { KvEditor } from './key-editor.tsx'
import { kvApiPath, kvPageUrl, parentFolderOf } from './keys.ts'

interface KeysProps {
  readonly datacenter: string
  /** The URL segments after the page name. */
  readonly names: readonly string[]
}

/** Routes to a folder, the key editor or the creation form. */
export function KvPage({ datacenter, names }: KeysProps) {
  const key = names.join('/')
  // Split the joined path instead of using `names`, because a URL segment can itself contain slashes.
  const last = key.slice(key.lastIndexOf('/') + 1)
  const before = key.slice(0, -last.length - 1)
  if (last === 'create') {
    const folder = before === '' ? '' : `${before}/`
    return (
      <Page
        title="Create a key"
        datacenter={datacenter}
        above={<Breadcrumbs datacenter={datacenter} folder={folder} />}
      >
        <CreateKvKeyForm datacenter={datacenter} folder={folder} />
      </Page>
    )
  }
  if (last === 'edit' && key !== last) {
    const folder = parentFolderOf(before)
    return (
      <Page
        title={before.slice(folder.length)}
        datacenter={datacenter}
        above={<Breadcrumbs datacenter={datacenter} folder={folder} />}
      >
        <KvEditor datacenter={datacenter} name={before} />
      </Page>
    )
  }
  return <Folder datacenter={datacenter} folder={key.slice(0, key.length - last.length)} />
}

function Breadcrumbs({ datacenter, folder }: { readonly datacenter: string; readonly folder: string }) {
  const parts = folder.split('/').slice(0, -1)
  return (
    <>
      <a href={kvPageUrl(datacenter, '')}>Key/Value</a>
      {parts.map((part, index) => {
        const path = `${parts.slice(0, index + 1).join('/')}/`
        return (
          <span key={path}>
            {' '}
            <span aria-hidden="true">›</span>{' '}
            <a href={kvPageUrl(datacenter, path)}>
              <bdi>{part || '/'}</bdi>
            </a>
          </span>
        )
      })}
    </>
  )
}

interface FolderProps {
  readonly datacenter: string
  /** The folder's key prefix, which ends in a slash; empty for the root. */
  readonly folder: string
}

function Folder({ datacenter, folder }: FolderProps) {
  const live = useLiveQuery<readonly string[]>(kvApiPath(datacenter, folder, { keys: '', separator: '/' }))
  const mayCreate = useOffer({ datacenter, right: 'key:write-any', on: folder })
  const mayWrite = useOffer({ datacenter, right: 'key:write', on: folder })
  const [isDeleting, setDeleting] = useState(false)
  const isRoot = folder === ''
  const actions: ComponentChildren = (
    <div class="actions">
      {!isRoot && mayWrite && (
        <button type="button" class="danger" onClick={() => setDeleting(true)}>
          Delete the folder
        </button>
      )}
      {mayCreate && (
        <button type="button" class="main" onClick={() => navigateTo(`${kvPageUrl(datacenter, folder)}create`)}>
          Create
        </button>
      )}
    </div>
  )
  return (
    <Page
      title={isRoot ? 'Key/Value' : (folder.split('/').at(-2) ?? folder)}
      datacenter={datacenter}
      above={isRoot ? undefined : <Breadcrumbs datacenter={datacenter} folder={parentFolderOf(folder)} />}
      actions={actions}
    >
      <SearchBar label="Search in this folder" choices={[]} />
      <QueryResultView
        live={live}
        needs={isRoot ? 'key:read' : `key:read on ${folder}`}
        isEmpty={(keys) => keys.every((key) => key === folder)}
        empty={
          <Notice title={isRoot ? 'No keys yet' : 'This folder is empty'}>
            <p>Applications can store data here, such as configuration and locks.</p>
          </Notice>
        }
      >
        {(keys) => <List datacenter={datacenter} folder={folder} keys={keys.filter((key) => key !== folder)} />}
      </QueryResultView>
      {isDeleting && <DeleteFolder datacenter={datacenter} folder={folder} onClose={() => setDeleting(false)} />}
    </Page>
  )
}

function List({ datacenter, folder, keys }: FolderProps & { readonly keys: readonly string[] }) {
  const shown = keys.filter((key) => key.slice(folder.length).toLowerCase().includes(searchText()))
  // List folders first.
  const sorted = [...shown.filter((key) => key.endsWith('/')), ...shown.filter((key) => !key.endsWith('/'))]
  return (
    <FilteredRows all={keys.length} one="entry" many="entries" label="Keys" items={sorted} keyOf={(key) => key}>
      {(key) => (
        <a href={kvPageUrl(datacenter, key)}>
          <span class="kind soft">{key.endsWith('/') ? 'Folder' : 'Key'}</span>
          <bdi class="name">{key.slice(folder.length)}</bdi>
        </a>
      )}
    </FilteredRows>
  )
}

/** Confirms the deletion of a folder, showing how many keys it contains. */
function DeleteFolder({ datacenter, folder, onClose }: FolderProps & { readonly onClose: () => void }) {
  const [count, setCount] = useState<number>()
  const [problem, setProblem] = useState('')
  useEffect(() => {
    const counted = async () =>
      setCount((await (await apiRequest(kvApiPath(datacenter, folder, { keys: '' }))).json()).length)
    counted().catch((thrown: Error) => {
      const isEmpty = thrown instanceof RequestError && thrown.status === 404
      if (isEmpty) setCount(0)
      else setProblem(thrown.message)
    })
  }, [])
  const done = async () => {
    await apiRequest(kvApiPath(datacenter, folder, { recurse: '' }), { method: 'DELETE' })
    navigateTo(kvPageUrl(datacenter, parentFolderOf(folder)))
  }
  if (problem !== '') {
    return (
      <Dialog title="The folder cannot be deleted now" onDone={done} onClose={onClose}>
        <p>Failed to count the keys that would be deleted: {problem}</p>
      </Dialog>
    )
  }
  if (count === undefined) return null
  return (
    <Dialog
      title={`Delete ${pluralize(count, 'key')}?`}
      confirmLabel="Delete"
      isDangerous
      onDone={done}
      onClose={onClose}
    >
      <p>
        Everything in <bdi>{folder}</bdi> and its subfolders will be deleted.
      </p>
    </Dialog>
  )
}
