/**
 * Builds the settings of Consul's `vault` CA provider from `connect.ca_config`. No message quotes a value, because a
 * credential may be under the wrong key.
 *
 * Source: the public references of Consul's Vault provider and of Vault Agent's auto-auth methods.
 */
import { findVaultKey, VAULT_CA_PROVIDER, type VaultKey, type VaultLogin, type VaultSettings } from '#ca'
import { type ConfigProblems, configError } from './errors.ts'
import type { FileBackedSetting } from './flags.ts'
import type { ConfigTreeReader } from './read.ts'
import type { ConfigTreeValue } from './tree.ts'

const KEY = 'connect.ca_config'
const CREDENTIAL_KEY = /^connect\.ca_config\.(?:auth_?method\.params\.)?(token|jwt|role_id|secret_id)$/
const MAX_TEXT_LENGTH = 8_192
const VAULT_PATH = /^(?!.*(?:^|\/)\.\.?(?:\/|$))[!-~]+$/

interface LoginField {
  /** The parameter that names a file with the field's value. */
  readonly file?: string
  readonly defaultFile?: string
  readonly optional?: true
}

/** The fields of each auth method's login request. */
const LOGIN_FIELDS: ReadonlyMap<string, Readonly<Record<string, LoginField>>> = new Map(
  Object.entries<Record<string, LoginField>>({
    kubernetes: {
      role: {},
      jwt: { file: 'token_path', defaultFile: '/var/run/secrets/kubernetes.io/serviceaccount/token' },
    },
    jwt: { role: { optional: true }, jwt: { file: 'path' } },
    approle: { role_id: { file: 'role_id_file_path' }, secret_id: { file: 'secret_id_file_path', optional: true } },
  }),
)
/** How Vault Agent watches and removes a credential's file. */
const FILE_HANDLING = [
  'remove_secret_id_file_after_reading',
  'remove_jwt_after_reading',
  'remove_jwt_follows_symlinks',
  'jwt_read_period',
]

/** Reads values, and reports those of the wrong form. */
class Values {
  readonly refuse: (problem: string) => void
  readonly warn: (problem: string) => void

  constructor(place: string, problems: ConfigProblems, warnings: string[]) {
    this.refuse = (problem) => problems.add(configError('CONFIG_INVALID_VALUE', { key: KEY, place, problem }))
    this.warn = (problem) => warnings.push(`In "${KEY}" at ${place}, ${problem}`)
  }

  text(name: string, value: ConfigTreeValue = ''): string {
    if (typeof value === 'string' && value.length <= MAX_TEXT_LENGTH) return value.trim()
    this.refuse(`"${name}" must be a string of at most ${MAX_TEXT_LENGTH} characters`)
    return ''
  }

  /** Reads a mount or a namespace, without the slashes at its ends. */
  path(name: string, value: ConfigTreeValue | undefined): string {
    const path = this.text(name, value).split('/').filter(Boolean).join('/')
    if (path !== '' && !VAULT_PATH.test(path)) this.refuse(`"${name}" is not a path in Vault`)
    return path
  }

  entries(name: string, value: ConfigTreeValue = {}): [string, ConfigTreeValue][] {
    if (typeof value === 'object' && !Array.isArray(value)) return Object.entries(value)
    this.refuse(`"${name}" must be an object`)
    return []
  }
}

function buildAddress(text: string, values: Values): string {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url && /^https?:$/.test(url.protocol) && url.href === url.origin + url.pathname)
    return url.href.replace(/\/$/, '')
  values.refuse('"address" must be a URL such as "https://vault.example.com:8200", without credentials or a query')
  return ''
}

function buildLogin(method: readonly [string, ConfigTreeValue][], values: Values): VaultLogin {
  const given = new Map(method.map(([name, value]) => [name.toLowerCase().replaceAll('_', ''), value]))
  if ([...given.keys()].some((name) => !['type', 'mountpath', 'params'].includes(name)))
    values.refuse('"auth_method" has only the keys "type", "mount_path" and "params"')
  const type = values.text('auth_method.type', given.get('type'))
  const mountPath = values.path('auth_method.mount_path', given.get('mountpath')) || type
  const fields = LOGIN_FIELDS.get(type)
  const params: Record<string, string> = {}
  const paramFiles: Record<string, string> = {}
  if (!fields) {
    values.refuse('"auth_method.type" must be "kubernetes", "jwt" or "approle". For other methods, set "token"')
    return { mountPath, params }
  }
  const unread = new Map(values.entries('auth_method.params', given.get('params')))
  const take = (name: string) => {
    const text = values.text(`auth_method.params.${name}`, unread.get(name))
    unread.delete(name)
    return text
  }
  for (const [name, { file, defaultFile, optional }] of Object.entries(fields)) {
    const [value, path] = [take(name), file && (take(file) || defaultFile)]
    if (value) params[name] = value
    else if (path) paramFiles[name] = path
    else if (!optional) values.refuse(`"auth_method.params" needs "${name}"${file ? ` or "${file}"` : ''}`)
  }
  for (const [name, value] of unread) {
    if (!FILE_HANDLING.includes(name))
      values.refuse(`the auth method "${type}" has no parameter "${name.slice(0, 80)}"`)
    else if (String(value) !== 'false') values.warn(`"${name}" has no effect: each login reads the file again`)
  }
  return { mountPath, params, paramFiles }
}

/** Returns the `-value-file` of the token, and of each parameter of a login. */
function credentialFiles(valueFiles: readonly FileBackedSetting[]): Pick<VaultSettings, 'valueFiles'> {
  const files = valueFiles.flatMap(({ key, path }) => {
    const name = CREDENTIAL_KEY.exec(key.join('.').toLowerCase())?.[1]
    return name === undefined ? [] : [[name, path]]
  })
  return files.length === 0 ? {} : { valueFiles: Object.fromEntries(files) }
}

/** Returns undefined unless the provider is Vault. Errors are added to `problems`. */
export function buildVaultSettings(
  reader: ConfigTreeReader,
  problems: ConfigProblems,
  warnings: string[],
  valueFiles: readonly FileBackedSetting[],
): VaultSettings | undefined {
  if (reader.text('connect.ca_provider') !== VAULT_CA_PROVIDER) return undefined
  const values = new Values(reader.place(reader.has(KEY) ? KEY : 'connect.ca_provider'), problems, warnings)
  const given = new Map(values.entries(KEY, reader.get(KEY)).map(([name, value]) => [findVaultKey(name), value]))
  const text = (key: VaultKey, name: string) => values.text(name, given.get(key)) || undefined
  const path = (key: VaultKey, name: string) => values.path(name, given.get(key)) || undefined
  if (reader.text('connect.ca_cert_file') !== '') {
    const keys = '"connect.ca_provider" and "connect.ca_cert_file"'
    problems.add(configError('CONFIG_CONFLICT', { keys, problem: "the mesh's root is either in Vault or in files" }))
  }
  for (const [key, name] of [
    ['IntermediatePKIPath', 'intermediate_pki_path'],
    ['IntermediatePKINamespace', 'intermediate_pki_namespace'],
  ] as const) {
    if (given.get(key)) values.warn(`"${name}" has no effect: each datacenter keeps the key of its intermediate`)
  }

  const address = buildAddress(text('Address', 'address') ?? '', values)
  const rootPkiPath = path('RootPKIPath', 'root_pki_path') ?? ''
  if (rootPkiPath === '') values.refuse('the provider "vault" needs "root_pki_path"')

  const token = text('Token', 'token') ?? ''
  const method = values.entries('auth_method', given.get('AuthMethod'))
  if (method.length === 0 && token === '') values.refuse('the provider "vault" needs "token" or "auth_method"')
  if (method.length > 0 && token !== '') values.warn('"token" has no effect, because "auth_method" is set')
  if (!/^[!-~]*$/.test(token)) values.refuse('"token" may contain only printable ASCII characters')

  const skipVerify = String(given.get('TLSSkipVerify') ?? false)
  if (skipVerify === 'true') values.warn('"tls_skip_verify" lets anyone on the path to Vault replace the mesh\'s root')
  else if (skipVerify !== 'false') values.refuse('"tls_skip_verify" must be true or false')
  const tls = {
    caFile: text('CAFile', 'ca_file'),
    caPath: text('CAPath', 'ca_path'),
    certFile: text('CertFile', 'cert_file'),
    keyFile: text('KeyFile', 'key_file'),
    serverName: text('TLSServerName', 'tls_server_name'),
    skipVerify: skipVerify === 'true',
  }
  if (!tls.certFile !== !tls.keyFile) values.refuse('"cert_file" and "key_file" must be set together')
  if (/^http:\/\/(?!(?:127(?:\.\d+){3}|localhost|\[::1\])(?:[:/]|$))/.test(address))
    values.warn('"address" has no TLS, which lets anyone on the path to Vault replace the mesh\'s root')

  return {
    address,
    rootPkiPath,
    namespace: path('Namespace', 'namespace'),
    rootPkiNamespace: path('RootPKINamespace', 'root_pki_namespace'),
    tls,
    auth: method.length === 0 ? { token } : buildLogin(method, values),
    ...credentialFiles(valueFiles),
  }
}
