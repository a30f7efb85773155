/**
 * Form fields for a token, policy or role.
 */

import { useDatacenters } from '../federation/federation.ts'
import { CodeField } from '../parts/code-field.tsx'
import type { LineError } from '../parts/languages.ts'
import { MultiSelect } from '../parts/multi-select.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import { ACL_KINDS, type AclKind, type AclKindName, type AclLink, type AclRecord, isBuiltinPolicy } from './access.ts'
import { IdentitiesField } from './identities-field.tsx'

const LIFETIMES = { '': 'never', '1h': '1 hour', '24h': '1 day', '168h': '1 week', '720h': '30 days' }

interface FieldsProps {
  readonly datacenter: string
  readonly kind: AclKindName
  readonly record: AclRecord
  readonly isNew: boolean
  readonly isReadOnly: boolean
  /** The syntax error in the policy's rules, if any. */
  readonly problem: LineError | undefined
  readonly onChange: (fields: AclRecord) => void
}

export function AclRecordFields({ datacenter, kind, record, isNew, isReadOnly, problem, onChange }: FieldsProps) {
  const { fields }: AclKind = ACL_KINDS[kind]
  const datacenters = useDatacenters()
  const isFixed = isReadOnly || (kind === 'policies' && isBuiltinPolicy(record))
  return (
    <fieldset class="fields" disabled={isReadOnly}>
      {fields.includes('Name') && (
        <label>
          Name
          <input
            required
            autocomplete="off"
            readOnly={isFixed}
            value={record.Name ?? ''}
            onInput={({ currentTarget }) => onChange({ Name: currentTarget.value })}
          />
        </label>
      )}
      <label>
        Description
        <input
          autocomplete="off"
          value={record.Description ?? ''}
          onInput={({ currentTarget }) => onChange({ Description: currentTarget.value })}
        />
      </label>
      {fields.includes('Rules') && (
        <CodeField
          label="Rules"
          text={record.Rules ?? ''}
          language="hcl"
          problem={problem}
          isReadOnly={isFixed}
          placeholder={'service_prefix "" {\n  policy = "read"\n}'}
          onInput={(Rules) => onChange({ Rules })}
        />
      )}
      {fields.includes('Datacenters') && !isFixed && (
        <MultiSelect
          label="Valid in"
          addLabel="Restrict to"
          none="all datacenters"
          values={record.Datacenters ?? []}
          options={new Map(datacenters.map((name) => [name, name]))}
          onChange={(Datacenters) => onChange({ Datacenters })}
        />
      )}
      {fields.includes('Policies') && (
        <Links
          datacenter={datacenter}
          kind="policies"
          chosen={record.Policies ?? []}
          onChange={(Policies) => onChange({ Policies })}
        />
      )}
      {fields.includes('Roles') && (
        <Links
          datacenter={datacenter}
          kind="roles"
          chosen={record.Roles ?? []}
          onChange={(Roles) => onChange({ Roles })}
        />
      )}
      {fields.includes('Identities') && <IdentitiesField datacenter={datacenter} value={record} onChange={onChange} />}
      {fields.includes('Lifetime') && isNew && <Lifetime datacenter={datacenter} record={record} onChange={onChange} />}
    </fieldset>
  )
}

/** The token settings that can only be set at creation. */
function Lifetime({ datacenter, record, onChange }: Pick<FieldsProps, 'datacenter' | 'record' | 'onChange'>) {
  return (
    <div class="side-by-side">
      <label>
        Expires after
        <select
          value={record.ExpirationTTL ?? ''}
          onChange={({ currentTarget }) => onChange({ ExpirationTTL: currentTarget.value })}
        >
          {Object.entries(LIFETIMES).map(([ttl, words]) => (
            <option key={ttl} value={ttl}>
              {words}
            </option>
          ))}
        </select>
      </label>
      <label>
        Valid in
        <select
          value={record.Local ? 'here' : 'all'}
          onChange={({ currentTarget }) => onChange({ Local: currentTarget.value === 'here' })}
        >
          <option value="all">all datacenters</option>
          <option value="here">{datacenter} only</option>
        </select>
      </label>
    </div>
  )
}

interface LinksProps {
  readonly datacenter: string
  readonly kind: 'policies' | 'roles'
  readonly chosen: readonly AclLink[]
  readonly onChange: (links: readonly AclLink[]) => void
}

/** A picker for policies or roles. */
function Links({ datacenter, kind, chosen, onChange }: LinksProps) {
  const { value = [] } = useLiveQuery<readonly AclLink[]>(apiPath(datacenter, ACL_KINDS[kind].list))
  const names = new Map([...chosen, ...value].map(({ ID, Name }) => [ID, Name]))
  return (
    <MultiSelect
      label={ACL_KINDS[kind].title}
      addLabel={`Add a ${ACL_KINDS[kind].one}`}
      values={chosen.map(({ ID }) => ID)}
      options={names}
      onChange={(ids) => onChange(ids.map((ID) => ({ ID, Name: names.get(ID) ?? '' })))}
    />
  )
}
