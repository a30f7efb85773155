/**
 * Form field for service identities, node identities and templated policies, which generate ACL rules from a name.
 */

import { useDatacenters } from '../federation/federation.ts'
import { AddMenu } from '../parts/add-menu.tsx'
import { MultiSelect } from '../parts/multi-select.tsx'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { AclIdentities } from './access.ts'

const SERVICE = 'service'
const NODE = 'node'

/** A service identity, node identity or templated policy. */
interface Identity {
  /** SERVICE, NODE or the name of a template. */
  readonly kind: string
  readonly name: string
  readonly datacenters: readonly string[]
}

function flattenIdentities({
  ServiceIdentities,
  NodeIdentities,
  TemplatedPolicies,
}: AclIdentities): readonly Identity[] {
  return [
    ...(ServiceIdentities ?? []).map(({ ServiceName, Datacenters }) => {
      return { kind: SERVICE, name: ServiceName, datacenters: Datacenters ?? [] }
    }),
    ...(NodeIdentities ?? []).map(({ NodeName, Datacenter }) => {
      return { kind: NODE, name: NodeName, datacenters: [Datacenter] }
    }),
    ...(TemplatedPolicies ?? []).map(({ TemplateName, TemplateVariables, Datacenters }) => {
      return { kind: TemplateName, name: TemplateVariables?.Name ?? '', datacenters: Datacenters ?? [] }
    }),
  ]
}

function groupIdentities(all: readonly Identity[]): AclIdentities {
  const of = (kind: string) => all.filter((each) => each.kind === kind)
  return {
    ServiceIdentities: of(SERVICE).map(({ name, datacenters }) => ({ ServiceName: name, Datacenters: datacenters })),
    NodeIdentities: of(NODE).map(({ name, datacenters: [Datacenter = ''] }) => ({ NodeName: name, Datacenter })),
    TemplatedPolicies: all
      .filter(({ kind }) => kind !== SERVICE && kind !== NODE)
      .map(({ kind, name, datacenters }) => ({
        TemplateName: kind,
        ...(name === '' ? {} : { TemplateVariables: { Name: name } }),
        Datacenters: datacenters,
      })),
  }
}

interface FieldProps {
  readonly datacenter: string
  readonly value: AclIdentities
  readonly onChange: (value: AclIdentities) => void
}

export function IdentitiesField({ datacenter, value, onChange }: FieldProps) {
  const { value: templates = {} } = useLiveQuery<Readonly<Record<string, { readonly Schema: string }>>>(
    apiPath(datacenter, '/v1/acl/templated-policies'),
  )
  const all = flattenIdentities(value)
  const change = (index: number, changed: Partial<Identity>) => {
    onChange(groupIdentities(all.map((each, at) => (at === index ? { ...each, ...changed } : each))))
  }
  const kinds = [
    [SERVICE, 'Service identity'],
    [NODE, 'Node identity'],
    ...Object.keys(templates).map((name) => [name, name] as const),
  ] as const
  const add = (kind: string) => {
    onChange(groupIdentities([...all, { kind, name: '', datacenters: kind === NODE ? [datacenter] : [] }]))
  }
  return (
    <fieldset class="identities">
      <legend>Identities and templated policies</legend>
      {all.map((identity, index) => (
        <Row
          key={index}
          identity={identity}
          takesName={identity.kind === SERVICE || identity.kind === NODE || templates[identity.kind]?.Schema !== ''}
          onChange={(changed) => change(index, changed)}
          onRemove={() => onChange(groupIdentities(all.filter((_, at) => at !== index)))}
        />
      ))}
      <AddMenu label="Add an identity" options={kinds} onAdd={add} />
    </fieldset>
  )
}

interface RowProps {
  readonly identity: Identity
  readonly takesName: boolean
  readonly onChange: (changed: Partial<Identity>) => void
  readonly onRemove: () => void
}

function Row({ identity: { kind, name, datacenters }, takesName, onChange, onRemove }: RowProps) {
  const all = useDatacenters()
  const title = kind === SERVICE ? 'Service' : kind === NODE ? 'Node' : kind
  return (
    <div class="identity">
      <span class="kind">{title}</span>
      {takesName && (
        <input
          aria-label={`Name for ${title}`}
          placeholder="Name"
          required
          autocomplete="off"
          value={name}
          onInput={({ currentTarget }) => onChange({ name: currentTarget.value })}
        />
      )}
      {kind === NODE ? (
        <select
          aria-label="Datacenter"
          value={datacenters[0]}
          onChange={({ currentTarget }) => onChange({ datacenters: [currentTarget.value] })}
        >
          {all.map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
      ) : (
        <MultiSelect
          label="Valid in"
          addLabel="Restrict to"
          none="all datacenters"
          values={datacenters}
          options={new Map(all.map((each) => [each, each]))}
          onChange={(values) => onChange({ datacenters: values })}
        />
      )}
      <button type="button" class="small" aria-label={`Remove ${title} ${name}`} onClick={onRemove}>
        ×
      </button>
    </div>
  )
}
