/**
 * Form fields for an intention.
 */

import { useDatacenters } from '../federation/federation.ts'
import { useLiveQueries } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { ServiceSummary } from '../server/responses.ts'
import type { IntentionDraft } from './intention.ts'
import { DEFAULT_NAMESPACE, serviceLabel } from './namespaces.ts'
import { PermissionsField } from './permission-field.tsx'

interface FieldsProps {
  readonly draft: IntentionDraft
  /** Whether source and destination are fixed, as for an existing intention. */
  readonly isNamed: boolean
  readonly onChange: (draft: IntentionDraft) => void
}

export function IntentionFields({ draft, isNamed, onChange }: FieldsProps) {
  const datacenters = useDatacenters()
  const change = (changed: Partial<IntentionDraft>) => onChange({ ...draft, ...changed })
  return (
    <>
      {!isNamed && (
        <>
          <div class="side-by-side">
            <ServiceField label="Source service" name={draft.source} onInput={(source) => change({ source })} />
            <ServiceField
              label="Destination service"
              name={draft.destination}
              onInput={(destination) => change({ destination })}
            />
          </div>
          <label>
            Source datacenter
            <select
              value={draft.sourceDatacenter}
              onChange={({ currentTarget }) => change({ sourceDatacenter: currentTarget.value })}
            >
              <option value="">any</option>
              {datacenters.map((name) => (
                <option key={name} value={name}>
                  {name}
                </option>
              ))}
            </select>
          </label>
          <p class="soft" id="every">
            Suggestions include services from all datacenters; * matches every service. A service in a namespace is
            named <code>namespace_service</code>, and <code>namespace_*</code> matches all services in that namespace;{' '}
            <code>default_*</code> matches the services without such a prefix. A cluster peer's service is the source{' '}
            <code>peer:PEER/SERVICE</code>.
          </p>
          <ServiceNameDatalist />
        </>
      )}
      <fieldset>
        <legend>Calls are</legend>
        {(
          [
            ['allow', 'allowed'],
            ['deny', 'denied'],
            ['requests', 'evaluated per request (L7)'],
          ] as const
        ).map(([action, words]) => (
          <label key={action} class="choice">
            <input type="radio" name="action" checked={draft.action === action} onChange={() => change({ action })} />{' '}
            {words}
          </label>
        ))}
      </fieldset>
      {draft.action === 'requests' && (
        <PermissionsField permissions={draft.permissions} onChange={(permissions) => change({ permissions })} />
      )}
      <label>
        Description (optional)
        <input
          maxLength={512}
          value={draft.description}
          onInput={({ currentTarget }) => change({ description: currentTarget.value })}
        />
      </label>
    </>
  )
}

interface ServiceFieldProps {
  readonly label: string
  readonly name: string
  readonly onInput: (name: string) => void
}

function ServiceField({ label, name, onInput }: ServiceFieldProps) {
  return (
    <label>
      {label}
      <input
        value={name}
        required
        list="services"
        autocomplete="off"
        spellcheck={false}
        aria-describedby="every"
        onInput={({ currentTarget }) => onInput(currentTarget.value.trim())}
      />
    </label>
  )
}

/** A datalist that suggests the services of all datacenters. */
export function ServiceNameDatalist() {
  const names = useDatacenters()
  const lives = useLiveQueries<readonly ServiceSummary[]>(
    names.map((name) => apiPath(name, '/v1/internal/summary/services')),
    { polls: true },
  )
  const services = lives.flatMap(({ value }) => value ?? []).filter(({ Kind }) => Kind === '')
  const namespaceOf = new Map(services.flatMap(({ Name, Namespace }) => (Namespace ? [[Name, Namespace]] : [])))
  const namespaces = namespaceOf.size === 0 ? [] : [...new Set([DEFAULT_NAMESPACE, ...namespaceOf.values()])].sort()
  return (
    <datalist id="services">
      <option value="*">every service</option>
      {namespaces.map((name) => (
        <option key={`${name}_*`} value={`${name}_*`}>
          every service of namespace {name}
        </option>
      ))}
      {[...new Set(services.map(({ Name }) => Name))].sort().map((name) => (
        <option key={name} value={name}>
          {namespaceOf.has(name) && serviceLabel(name, namespaceOf.get(name))}
        </option>
      ))}
    </datalist>
  )
}
