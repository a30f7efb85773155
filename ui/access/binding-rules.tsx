/**
 * Lists and edits an auth method's binding rules, which determine the permissions granted at login.
 */
import { useState } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { QueryResultView } from '../parts/parts.tsx'
import { useLiveQuery } from '../server/live.ts'
import { writeIfUnchanged } from '../server/overwrite.ts'
import { apiPath, apiRequest, withQueryParams } from '../server/request.ts'
import { type AuthMethod, bindingRuleVariables } from './auth-method.ts'

const RULE = '/v1/acl/binding-rule'

/** Labels for the API's bind types. */
const TARGETS: Readonly<Record<string, string>> = {
  service: 'service identity',
  node: 'node identity',
  role: 'role',
  policy: 'policy',
  'templated-policy': 'templated policy',
}

interface BindingRule {
  readonly ID: string
  readonly Description?: string
  /** The selector expression. An empty selector matches every login. */
  readonly Selector?: string
  readonly BindType: string
  readonly BindName: string
  /** The variables of a templated policy. */
  readonly BindVars?: { readonly Name: string } | null
  readonly CreateIndex?: number
  readonly ModifyIndex?: number
}

function contentOf({ CreateIndex: _made, ModifyIndex: _changed, ...content }: BindingRule): object {
  return content
}

const NEW_RULE: BindingRule = { ID: '', BindType: 'service', BindName: '' }

interface BindingRulesProps {
  readonly datacenter: string
  readonly method: AuthMethod
  readonly mayWrite: boolean
}

export function BindingRules({ datacenter, method, mayWrite }: BindingRulesProps) {
  const path = withQueryParams(apiPath(datacenter, '/v1/acl/binding-rules'), { authmethod: method.Name })
  const live = useLiveQuery<readonly BindingRule[]>(path)
  const [edited, setEdited] = useState<BindingRule>()
  const [deleted, setDeleted] = useState<BindingRule>()
  const remove = async () => {
    await apiRequest(apiPath(datacenter, RULE, deleted?.ID ?? ''), { method: 'DELETE' })
  }
  return (
    <section aria-labelledby="rules-heading">
      <h2 id="rules-heading">Binding rules</h2>
      <QueryResultView
        live={live}
        needs="acl:read"
        isEmpty={(rules) => rules.length === 0}
        empty={<p>There are no binding rules, so every login is denied.</p>}
      >
        {(rules) => (
          <ul class="cards">
            {rules.map((rule) => (
              <li key={rule.ID} class="card">
                <Rule rule={rule} />
                {mayWrite && (
                  <div class="actions">
                    <button
                      type="button"
                      class="small"
                      aria-label={`Edit the rule for ${rule.BindName}`}
                      onClick={() => setEdited(rule)}
                    >
                      Edit
                    </button>
                    <button
                      type="button"
                      class="small"
                      aria-label={`Delete the rule for ${rule.BindName}`}
                      onClick={() => setDeleted(rule)}
                    >
                      Delete
                    </button>
                  </div>
                )}
              </li>
            ))}
          </ul>
        )}
      </QueryResultView>
      {mayWrite && (
        <button type="button" onClick={() => setEdited(NEW_RULE)}>
          Add a rule
        </button>
      )}
      {edited !== undefined && (
        <RuleDialog datacenter={datacenter} method={method} rule={edited} onClose={() => setEdited(undefined)} />
      )}
      {deleted !== undefined && (
        <Dialog
          title="Delete this rule?"
          confirmLabel="Delete"
          isDangerous
          onDone={remove}
          onClose={() => setDeleted(undefined)}
        >
          <Rule rule={deleted} />
          <p>The rule no longer applies to new logins. Existing tokens are not affected.</p>
        </Dialog>
      )}
    </section>
  )
}

function Rule({ rule }: { readonly rule: BindingRule }) {
  const { Selector = '', BindType, BindName, BindVars, Description = '' } = rule
  return (
    <>
      <p>{Selector === '' ? 'Every login' : <code>{Selector}</code>}</p>
      <p>
        <span class="soft">gets the {TARGETS[BindType] ?? BindType} </span>
        <code>{BindName}</code>
        {BindVars?.Name && (
          <>
            <span class="soft"> for </span>
            <code>{BindVars.Name}</code>
          </>
        )}
      </p>
      {Description !== '' && <p class="soft">{Description}</p>}
    </>
  )
}

interface RuleDialogProps {
  readonly datacenter: string
  readonly method: AuthMethod
  readonly rule: BindingRule
  readonly onClose: () => void
}

function RuleDialog({ datacenter, method, rule, onClose }: RuleDialogProps) {
  const [type, setType] = useState(rule.BindType)
  const isNew = rule.ID === ''
  const variables = bindingRuleVariables(method)
  const save = async (form: FormData) => {
    const text = (name: string) => String(form.get(name) ?? '').trim()
    const body = {
      ...rule,
      AuthMethod: method.Name,
      Selector: text('selector'),
      BindType: type,
      BindName: text('name'),
      BindVars: text('for') === '' ? null : { Name: text('for') },
      Description: text('description'),
    }
    if (isNew) await apiRequest(apiPath(datacenter, RULE), { method: 'PUT', body: JSON.stringify(body) })
    else
      await writeIfUnchanged({
        path: apiPath(datacenter, RULE, rule.ID),
        draftOf: contentOf,
        shown: contentOf(rule),
        body,
      })
  }
  return (
    <Dialog
      title={isNew ? 'Add a binding rule' : 'Edit this binding rule'}
      confirmLabel={isNew ? 'Add' : 'Save'}
      onDone={save}
      onClose={onClose}
    >
      <label>
        Selector
        <input
          name="selector"
          autocomplete="off"
          spellcheck={false}
          placeholder={variables.length > 0 ? `all logins, or ${variables[0]} == "shop"` : 'all logins'}
          defaultValue={rule.Selector}
        />
      </label>
      <div class="side-by-side">
        <label>
          Bind type
          <select value={type} onChange={({ currentTarget }) => setType(currentTarget.value)}>
            {Object.entries(TARGETS).map(([name, words]) => (
              <option key={name} value={name}>
                {words}
              </option>
            ))}
          </select>
        </label>
        <label>
          Bind name
          <input name="name" required autocomplete="off" spellcheck={false} defaultValue={rule.BindName} />
        </label>
      </div>
      {type === 'templated-policy' && (
        <label>
          Template variable: name
          <input name="for" autocomplete="off" spellcheck={false} defaultValue={rule.BindVars?.Name} />
        </label>
      )}
      {variables.length > 0 && (
        <p class="soft">
          Names can contain these variables:{' '}
          {variables.map((name, index) => (
            <span key={name}>
              {index > 0 && ', '}
              <code>{`\${${name}}`}</code>
            </span>
          ))}
        </p>
      )}
      <label>
        Description (optional)
        <input name="description" autocomplete="off" defaultValue={rule.Description} />
      </label>
    </Dialog>
  )
}
