/**
 * Form field for an intention's L7 permissions, which allow or deny requests and are evaluated in order.
 */

import { MultiSelect } from '../parts/multi-select.tsx'
import type { HeaderCondition, IntentionPermission, RequestConditions } from '../server/responses.ts'
import { HeaderMatchRow } from './header-field.tsx'

const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS', 'CONNECT', 'TRACE']
const METHOD_NAMES = new Map(METHODS.map((name) => [name, name]))

/** Path match types, keyed by their API field. */
const PATHS = { PathExact: 'is exactly', PathPrefix: 'begins with', PathRegex: 'matches' } as const
type PathField = keyof typeof PATHS
const PATH_FIELDS = Object.keys(PATHS) as readonly PathField[]

interface PermissionsProps {
  readonly permissions: readonly IntentionPermission[]
  readonly onChange: (permissions: readonly IntentionPermission[]) => void
}

export function PermissionsField({ permissions, onChange }: PermissionsProps) {
  const move = (from: number, to: number) => {
    const others = permissions.filter((_, index) => index !== from)
    onChange([...others.slice(0, to), ...permissions.slice(from, from + 1), ...others.slice(to)])
  }
  return (
    <fieldset class="permissions">
      <legend>Permissions</legend>
      <p class="soft">
        The first matching permission allows or denies the request. If none matches, the default policy applies.
      </p>
      <ol>
        {permissions.map((permission, index) => (
          <li key={index} class="card">
            <PermissionCard
              number={index + 1}
              permission={permission}
              onChange={(changed) => onChange(permissions.map((each, at) => (at === index ? changed : each)))}
            />
            <div class="actions">
              <button
                type="button"
                class="small"
                disabled={index === 0}
                aria-label={`Move permission ${index + 1} up`}
                onClick={() => move(index, index - 1)}
              >
                ↑
              </button>
              <button
                type="button"
                class="small"
                disabled={index === permissions.length - 1}
                aria-label={`Move permission ${index + 1} down`}
                onClick={() => move(index, index + 1)}
              >
                ↓
              </button>
              <button
                type="button"
                class="small"
                aria-label={`Remove permission ${index + 1}`}
                onClick={() => onChange(permissions.filter((_, at) => at !== index))}
              >
                ×
              </button>
            </div>
          </li>
        ))}
      </ol>
      <button type="button" onClick={() => onChange([...permissions, { Action: 'allow', HTTP: { PathPrefix: '/' } }])}>
        Add a permission
      </button>
    </fieldset>
  )
}

interface CardProps {
  readonly number: number
  readonly permission: IntentionPermission
  readonly onChange: (permission: IntentionPermission) => void
}

function PermissionCard({ number, permission, onChange }: CardProps) {
  const http: RequestConditions = permission.HTTP ?? {}
  const pathField = PATH_FIELDS.find((field) => http[field] !== undefined)
  const headers = http.Header ?? []
  const change = (changed: RequestConditions) => onChange({ ...permission, HTTP: { ...http, ...changed } })
  const setPath = (field: string, path: string) => {
    const { PathExact: _exact, PathPrefix: _prefix, PathRegex: _regex, ...others } = http
    onChange({ ...permission, HTTP: field === '' ? others : { ...others, [field]: path } })
  }
  const setHeaders = (Header: readonly HeaderCondition[]) => change({ Header })
  return (
    <div class="permission">
      <select
        aria-label={`Action of permission ${number}`}
        value={permission.Action}
        onChange={({ currentTarget }) => onChange({ ...permission, Action: currentTarget.value })}
      >
        <option value="allow">Allow</option>
        <option value="deny">Deny</option>
      </select>
      <div class="condition">
        <span>where the path</span>
        <select
          aria-label={`Path match type of permission ${number}`}
          value={pathField ?? ''}
          onChange={({ currentTarget }) => setPath(currentTarget.value, (pathField && http[pathField]) || '/')}
        >
          <option value="">is any</option>
          {Object.entries(PATHS).map(([field, words]) => (
            <option key={field} value={field}>
              {words}
            </option>
          ))}
        </select>
        {pathField !== undefined && (
          <input
            aria-label={`Path of permission ${number}`}
            required
            spellcheck={false}
            value={http[pathField]}
            onInput={({ currentTarget }) => change({ [pathField]: currentTarget.value })}
          />
        )}
      </div>
      <MultiSelect
        label="the method"
        addLabel="Only"
        none="is any"
        values={http.Methods ?? []}
        options={METHOD_NAMES}
        onChange={(Methods) => change({ Methods })}
      />
      {headers.map((header, index) => (
        <HeaderMatchRow
          key={index}
          header={header}
          onChange={(changed) => setHeaders(headers.map((each, at) => (at === index ? changed : each)))}
          onRemove={() => setHeaders(headers.filter((_, at) => at !== index))}
        />
      ))}
      <button type="button" class="small" onClick={() => setHeaders([...headers, { Name: '', Present: true }])}>
        Add a header
      </button>
      {permission.JWT && (
        <p class="soft">This permission also requires a JSON Web Token, which cannot be edited here.</p>
      )}
    </div>
  )
}
