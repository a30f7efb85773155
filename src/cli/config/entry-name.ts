/**
 * Flags and helpers shared by the `hanse config` commands to identify a config entry and build its API path.
 */
import { encodePathSegment } from '#client'
import type { FlagSpec, FlagSpecs, Flags } from '../command.ts'
import { cliError } from '../errors.ts'
import { NAMESPACE_FLAG, nameWithNamespace, parseNamespaceFlag } from '../namespaces.ts'

/** Config entry kinds that allow only one entry, mapped to that entry's fixed name. */
const SINGLETON_NAMES: Readonly<Record<string, string>> = { mesh: 'mesh' }

export interface ConfigEntryKindAndName {
  readonly kind: string
  readonly name: string
}

export const KIND_FLAG: FlagSpec = {
  kind: 'string',
  value: 'kind',
  help: 'Config entry kind: service-defaults, proxy-defaults, …',
}

export const CONFIG_ENTRY_FLAGS: FlagSpecs = {
  kind: KIND_FLAG,
  name: { kind: 'string', value: 'name', help: 'Config entry name' },
  ...NAMESPACE_FLAG,
}

export const CAS_FLAGS: FlagSpecs = {
  cas: { kind: 'bool', help: 'Check-and-set: apply only if the entry’s index still equals -modify-index' },
  'modify-index': {
    kind: 'number',
    value: 'index',
    help: 'Expected index for -cas; 0 means that the entry must not exist',
  },
}

/** Returns the kind and name given by the flags. @throws ARGUMENTS if either is missing */
export function kindAndNameFromFlags(flags: Flags): ConfigEntryKindAndName {
  const kind = requireKindFlag(flags)
  const name = flags.string('name') ?? SINGLETON_NAMES[kind] ?? ''
  if (name === '') throw cliError('ARGUMENTS', { message: 'Must specify the -name parameter' })
  const namespace = parseNamespaceFlag(flags)
  return { kind, name: namespace === undefined ? name : nameWithNamespace(namespace, name) }
}

/** Returns the value of the required -kind flag. @throws ARGUMENTS */
export function requireKindFlag(flags: Flags): string {
  const kind = flags.string('kind') ?? ''
  if (kind === '') throw cliError('ARGUMENTS', { message: 'Must specify the -kind parameter' })
  return kind
}

/** Returns the check-and-set query parameter. @throws ARGUMENTS if only one of -cas and -modify-index is given */
export function casQueryFromFlags(flags: Flags): { readonly cas: number | undefined } {
  const given = flags.bool('cas')
  const index = flags.number('modify-index')
  if (!given && index !== undefined) {
    throw cliError('ARGUMENTS', { message: 'Cannot specify -modify-index without -cas' })
  }
  if (given && index === undefined) throw cliError('ARGUMENTS', { message: 'Must specify a -modify-index with -cas' })
  return { cas: given ? index : undefined }
}

/**
 * Returns `name`. If `name` is empty and the kind allows only one entry (such as `mesh`), returns that entry's fixed
 * name.
 */
export function configEntryNameOrDefault(kind: string, name: string): string {
  return name === '' ? (SINGLETON_NAMES[kind] ?? '') : name
}

/** The route of the federation's entries, or of the datacenter's own. */
export const configApiRoot = (isLocal: boolean): string => (isLocal ? '/v1/local-config' : '/v1/config')

export const configEntryApiPath = ({ kind, name }: ConfigEntryKindAndName, isLocal = false): string =>
  `${configApiRoot(isLocal)}/${encodePathSegment(kind)}/${encodePathSegment(name)}`
