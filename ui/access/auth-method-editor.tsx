/**
 * Editor for an auth method. Fields without a form control are preserved.
 */

import { useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { useRecordEditor } from '../parts/edit.ts'
import { ConflictBanner, EditorButtons, SAVING_STATUS_TEXT } from '../parts/editor.tsx'
import { CopyableText, DefinitionList } from '../parts/parts.tsx'
import { MissingPermissionBanner, usePermission } from '../parts/permissions.tsx'
import { parseTypedJson } from '../parts/repeated-key.ts'
import { navigateTo, pageUrl } from '../parts/router.ts'
import { apiObjectExists, apiPath, apiRequest, withQueryParams } from '../server/request.ts'
import { type AuthMethod, shortDuration } from './auth-method.ts'
import { type AuthMethodDraft, AuthMethodFields, exampleAuthMethodConfig } from './auth-method-fields.tsx'
import { BindingRules } from './binding-rules.tsx'

const METHOD = '/v1/acl/auth-method'
interface EditorProps {
  readonly datacenter: string
  /** The method to edit, or the initial values of a new one. */
  readonly method: AuthMethod
  readonly isNew: boolean
}

function draftOf(record: AuthMethod): AuthMethodDraft {
  const { Config, MaxTokenTTL = '', CreateIndex: _made, ModifyIndex: _changed, ...method } = record
  const config = Config ? JSON.stringify(Config, undefined, 2) : exampleAuthMethodConfig(method.Type)
  return { ...method, MaxTokenTTL: shortDuration(MaxTokenTTL), config }
}

export function AuthMethodEditor({ datacenter, method, isNew }: EditorProps) {
  const edit = useRecordEditor({
    record: isNew ? { ...method, Name: '', DisplayName: '' } : method,
    draftOf,
    path: apiPath(datacenter, METHOD, method.Name),
  })
  const { draft } = edit
  const [statusText, setStatusText] = useState('')
  const [rejection, setRejection] = useState('')
  const [isDeleting, setDeleting] = useState(false)
  const mayWrite = usePermission({ datacenter, right: 'acl:write' })
  const all = pageUrl(datacenter, 'acls', 'auth-methods')

  const save = async (event: SubmitEvent) => {
    event.preventDefault()
    setStatusText(SAVING_STATUS_TEXT)
    setRejection('')
    try {
      if (isNew) {
        await createMethod(datacenter, draft)
        return navigateTo(pageUrl(datacenter, 'acls', 'auth-methods', draft.Name))
      }
      await edit.save(bodyOf)
      setStatusText('Saved.')
    } catch (thrown) {
      setRejection((thrown as Error).message)
      setStatusText(isNew ? 'Not created.' : 'Not saved.')
    }
  }
  const remove = async () => {
    await apiRequest(apiPath(datacenter, METHOD, method.Name), { method: 'DELETE' })
    navigateTo(all)
  }
  return (
    <>
      {!mayWrite && <MissingPermissionBanner right="acl:write" />}
      {!isNew && (
        <DefinitionList
          rows={[
            ['Name', <CopyableText key="name" text={method.Name} />],
            ['Type', method.Type],
          ]}
        />
      )}
      {!isNew && statusText !== SAVING_STATUS_TEXT && edit.hasConflict && <ConflictBanner onMerge={edit.mergeTheirs} />}
      <div class={isNew ? undefined : 'with-preview'}>
        <form onSubmit={save}>
          <AuthMethodFields
            datacenter={datacenter}
            draft={draft}
            isNew={isNew}
            isReadOnly={!mayWrite}
            rejection={rejection}
            onChange={(changed) => {
              edit.change(changed)
              setStatusText('')
              setRejection('')
            }}
          />
          {mayWrite && (
            <EditorButtons isNew={isNew} statusText={statusText} onDelete={isNew ? undefined : () => setDeleting(true)}>
              {!isNew && (
                <button type="button" onClick={() => navigateTo(`${all}/create?like=${method.Name}`)}>
                  Duplicate
                </button>
              )}
            </EditorButtons>
          )}
        </form>
        {!isNew && <BindingRules datacenter={datacenter} method={method} mayWrite={mayWrite} />}
      </div>
      {isDeleting && (
        <Dialog
          title="Delete this auth method?"
          confirmLabel="Delete"
          isDangerous
          onDone={remove}
          onClose={() => setDeleting(false)}
        >
          <p>All tokens issued by this auth method are revoked immediately, and its binding rules are deleted.</p>
        </Dialog>
      )}
    </>
  )
}

/**
 * Builds the request body for an auth method. If its configuration is not valid JSON, throws an Error with the position
 * of the syntax error.
 */
function bodyOf({ config, ...fields }: AuthMethodDraft): object {
  const Config: unknown = parseTypedJson(config)
  return { ...fields, Config }
}

/**
 * Creates an auth method.
 * @throws Error with a message for the user
 */
async function createMethod(datacenter: string, draft: AuthMethodDraft): Promise<void> {
  const body = JSON.stringify(bodyOf(draft))
  if (await apiObjectExists(apiPath(datacenter, METHOD, draft.Name))) {
    throw new Error('An auth method with this name already exists')
  }
  await apiRequest(withQueryParams(apiPath(datacenter, METHOD), { cas: 0 }), { method: 'PUT', body })
}
