/**
 * Form fields for an auth method.
 */
import { CodeField } from '../parts/code-field.tsx'
import { serverInfo } from '../server/facts.ts'
import { AUTH_METHOD_TYPES, type AuthMethod } from './auth-method.ts'

/** An auth method being edited. */
export interface AuthMethodDraft extends Omit<AuthMethod, 'Config'> {
  /** The configuration as JSON text. */
  readonly config: string
}

interface FieldsProps {
  readonly datacenter: string
  readonly draft: AuthMethodDraft
  readonly isNew: boolean
  readonly isReadOnly: boolean
  /** The server's error message from the last save. */
  readonly rejection: string
  readonly onChange: (changed: Partial<AuthMethodDraft>) => void
}

/** The example configuration for an auth method type. */
export function exampleAuthMethodConfig(type: string): string {
  return JSON.stringify(AUTH_METHOD_TYPES[type]?.config ?? {}, undefined, 2)
}

/** The auth method form. Name and type can only be set at creation. */
export function AuthMethodFields({ datacenter, draft, isNew, isReadOnly, rejection, onChange }: FieldsProps) {
  const { Name, DisplayName = '', Description = '', TokenLocality, MaxTokenTTL = '', config } = draft
  return (
    <fieldset class="fields" disabled={isReadOnly}>
      {isNew && <TypeField draft={draft} onChange={onChange} />}
      <div class="side-by-side">
        {isNew && (
          <label>
            Name
            <input
              required
              autocomplete="off"
              spellcheck={false}
              value={Name}
              onInput={({ currentTarget }) => onChange({ Name: currentTarget.value.trim() })}
            />
          </label>
        )}
        <label>
          Display name (optional)
          <input
            autocomplete="off"
            value={DisplayName}
            onInput={({ currentTarget }) => onChange({ DisplayName: currentTarget.value })}
          />
        </label>
      </div>
      <label>
        Description
        <input
          autocomplete="off"
          value={Description}
          onInput={({ currentTarget }) => onChange({ Description: currentTarget.value })}
        />
      </label>
      <div class="side-by-side">
        <label>
          Maximum token TTL
          <input
            autocomplete="off"
            placeholder={draft.Type === 'oidc' ? 'required, e.g. 8h' : 'unlimited, or e.g. 30m or 8h'}
            value={MaxTokenTTL}
            onInput={({ currentTarget }) => onChange({ MaxTokenTTL: currentTarget.value.trim() })}
          />
        </label>
        <label>
          Tokens are valid in
          <select
            value={TokenLocality === 'global' ? 'global' : 'local'}
            onChange={({ currentTarget }) => onChange({ TokenLocality: currentTarget.value })}
          >
            <option value="local">{datacenter} only</option>
            {/* Only the primary can issue global tokens. */}
            {datacenter === serverInfo.primaryDatacenter && <option value="global">all datacenters</option>}
          </select>
        </label>
      </div>
      <CodeField
        label="Configuration"
        text={config}
        language="json"
        rejection={rejection.replaceAll('Config.', '')}
        isReadOnly={isReadOnly}
        onInput={(text) => onChange({ config: text })}
      />
    </fieldset>
  )
}

function TypeField({ draft: { Type, config }, onChange }: Pick<FieldsProps, 'draft' | 'onChange'>) {
  const choose = (type: string) => {
    // Switch to the new type's example configuration, unless the user has edited the configuration.
    onChange(
      config === exampleAuthMethodConfig(Type) ? { Type: type, config: exampleAuthMethodConfig(type) } : { Type: type },
    )
  }
  return (
    <>
      <label>
        Type
        <select
          value={Type}
          aria-describedby="about-type"
          onChange={({ currentTarget }) => choose(currentTarget.value)}
        >
          {Object.keys(AUTH_METHOD_TYPES).map((type) => (
            <option key={type}>{type}</option>
          ))}
        </select>
      </label>
      <p class="soft" id="about-type">
        {AUTH_METHOD_TYPES[Type]?.about}
      </p>
    </>
  )
}
