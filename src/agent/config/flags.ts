/**
 * Converts the flags of `hanse agent` to configuration sources, in command-line order.
 *
 * Flags use Go's syntax: `-name value`, `-name=value` or `--name`. A boolean needs no value. Each flag maps to a key in
 * the key table (keys.ts), so flags and configuration keys cannot diverge.
 */

import type { HanseError } from '#base'
import { configError } from './errors.ts'
import type { ParsedConfigObject, ParsedConfigValue } from './text.ts'

type FlagKind = 'string' | 'bool' | 'int' | 'list' | 'map'

interface FlagSpec {
  readonly kind: FlagKind
  /** The path of the configuration key that the flag sets. */
  readonly key: readonly string[]
}

function flag(kind: FlagKind, key: string): FlagSpec {
  return { kind, key: key.split('.') }
}

/** Flags that set a configuration key. Excludes `-config-file`, `-config-dir`, `-config-format`, `-hcl` and `-dev`. */
export const AGENT_FLAGS: Readonly<Record<string, FlagSpec>> = {
  advertise: flag('string', 'advertise_addr'),
  'advertise-wan': flag('string', 'advertise_addr_wan'),
  'allow-write-http-from': flag('list', 'http_config.allow_write_http_from'),
  'alt-domain': flag('string', 'alt_domain'),
  'auto-reload-config': flag('bool', 'auto_reload_config'),
  bind: flag('string', 'bind_addr'),
  bootstrap: flag('bool', 'bootstrap'),
  'bootstrap-expect': flag('int', 'bootstrap_expect'),
  check_output_max_size: flag('int', 'check_output_max_size'),
  client: flag('string', 'client_addr'),
  'data-dir': flag('string', 'data_dir'),
  datacenter: flag('string', 'datacenter'),
  'default-query-time': flag('string', 'default_query_time'),
  defaults: flag('string', 'defaults'),
  'disable-host-node-id': flag('bool', 'disable_host_node_id'),
  'disable-keyring-file': flag('bool', 'disable_keyring_file'),
  'dns-port': flag('int', 'ports.dns'),
  domain: flag('string', 'domain'),
  'enable-local-script-checks': flag('bool', 'enable_local_script_checks'),
  'enable-script-checks': flag('bool', 'enable_script_checks'),
  encrypt: flag('string', 'encrypt'),
  'grpc-port': flag('int', 'ports.grpc'),
  'grpc-tls-port': flag('int', 'ports.grpc_tls'),
  'http-port': flag('int', 'ports.http'),
  'https-port': flag('int', 'ports.https'),
  join: flag('list', 'start_join'),
  'join-wan': flag('list', 'start_join_wan'),
  'log-file': flag('string', 'log_file'),
  'log-json': flag('bool', 'log_json'),
  'log-level': flag('string', 'log_level'),
  'log-rotate-bytes': flag('int', 'log_rotate_bytes'),
  'log-rotate-duration': flag('string', 'log_rotate_duration'),
  'log-rotate-max-files': flag('int', 'log_rotate_max_files'),
  'max-query-time': flag('string', 'max_query_time'),
  node: flag('string', 'node_name'),
  'node-id': flag('string', 'node_id'),
  'node-meta': flag('map', 'node_meta'),
  'non-voting-server': flag('bool', 'non_voting_server'),
  'pid-file': flag('string', 'pid_file'),
  'primary-gateway': flag('list', 'primary_gateways'),
  protocol: flag('int', 'protocol'),
  'raft-protocol': flag('int', 'raft_protocol'),
  'read-replica': flag('bool', 'read_replica'),
  recursor: flag('list', 'recursors'),
  rejoin: flag('bool', 'rejoin_after_leave'),
  'retry-interval': flag('string', 'retry_interval'),
  'retry-interval-wan': flag('string', 'retry_interval_wan'),
  'retry-join': flag('list', 'retry_join'),
  'retry-join-wan': flag('list', 'retry_join_wan'),
  'retry-max': flag('int', 'retry_max'),
  'retry-max-wan': flag('int', 'retry_max_wan'),
  segment: flag('string', 'segment'),
  'serf-lan-allowed-cidrs': flag('list', 'serf_lan_allowed_cidrs'),
  'serf-lan-bind': flag('string', 'serf_lan'),
  'serf-lan-port': flag('int', 'ports.serf_lan'),
  'serf-wan-allowed-cidrs': flag('list', 'serf_wan_allowed_cidrs'),
  'serf-wan-bind': flag('string', 'serf_wan'),
  'serf-wan-port': flag('int', 'ports.serf_wan'),
  server: flag('bool', 'server'),
  'server-port': flag('int', 'ports.server'),
  syslog: flag('bool', 'enable_syslog'),
  ui: flag('bool', 'ui_config.enabled'),
  'ui-content-path': flag('string', 'ui_config.content_path'),
  'ui-dir': flag('string', 'ui_config.dir'),
}

const OTHER_FLAGS: Readonly<Record<string, FlagKind>> = {
  'config-file': 'list',
  'config-dir': 'list',
  'config-format': 'string',
  hcl: 'list',
  'value-file': 'list',
  dev: 'bool',
}

/** A configuration source other than the defaults. */
export type ConfigSource =
  | { readonly type: 'file' | 'directory'; readonly path: string }
  | { readonly type: 'text'; readonly text: string; readonly name: string }

/** A configuration key path, and the file that contains its value. */
export interface FileBackedSetting {
  readonly key: readonly string[]
  readonly path: string
}

export interface AgentFlags {
  /** -config-file and -config-dir, in command-line order. */
  readonly sources: readonly ConfigSource[]
  /** The -hcl fragments, which are applied after all files. */
  readonly fragments: readonly ConfigSource[]
  /**
   * The values set by individual flags, each as a single-key object. These values are applied after all other sources.
   */
  readonly settings: readonly { readonly flag: string; readonly value: ParsedConfigObject }[]
  /** Settings whose values are read from files, which keeps secrets out of the configuration and the command line. */
  readonly valueFiles: readonly FileBackedSetting[]
  readonly format: 'json' | 'hcl' | undefined
  readonly dev: boolean
}

/**
 * Parses the arguments of `hanse agent`, without the command name.
 *
 * @throws HanseError CONFIG_FLAG for an unknown flag, a missing or invalid value, or a positional argument
 */
export function parseAgentFlags(args: readonly string[]): AgentFlags {
  const sources: ConfigSource[] = []
  const fragments: ConfigSource[] = []
  const settings: { flag: string; value: ParsedConfigObject }[] = []
  const valueFiles: FileBackedSetting[] = []
  let format: 'json' | 'hcl' | undefined
  let dev = false
  for (const { name, value } of splitFlags(args)) {
    const spec = Object.hasOwn(AGENT_FLAGS, name) ? AGENT_FLAGS[name] : undefined
    if (spec) settings.push({ flag: name, value: buildNestedObject(spec.key, flagValue(name, spec.kind, value)) })
    else if (name === 'config-file') sources.push({ type: 'file', path: value })
    else if (name === 'config-dir') sources.push({ type: 'directory', path: value })
    else if (name === 'hcl') fragments.push({ type: 'text', text: value, name: 'flag -hcl' })
    else if (name === 'value-file') valueFiles.push(valueFile(value))
    else if (name === 'dev') dev = boolValue(name, value)
    else if (value === 'json' || value === 'hcl') format = value
    else throw configError('CONFIG_FLAG', { flag: name, problem: `expected json or hcl, got "${value}"` })
  }
  return { sources, fragments, settings, valueFiles, format, dev }
}

/**
 * Separates agent flags from positional arguments, for commands that accept both.
 *
 * @param isOther - called for the word after a flag with an empty value, such as KEY in `-encrypt= KEY`. Returns true
 *   if the word is a real positional argument. Any other word may be a secret after a stray space, so it goes to the
 *   flag parser, which rejects the word without printing it.
 */
export function splitFlagsAndPositionals(
  words: readonly string[],
  isOther: (word: string) => boolean = () => true,
): {
  readonly flags: readonly string[]
  readonly rest: string[]
} {
  const flags: string[] = []
  const rest: string[] = []
  for (let index = 0; index < words.length; index++) {
    const word = words[index] ?? ''
    if (word === '--') return { flags, rest: [...rest, ...words.slice(index + 1)] }
    if (!word.startsWith('-') || word === '-') {
      const isStray = /^-[^=]+=$/.test(words[index - 1] ?? '') && !isOther(word)
      if (isStray) flags.push(word)
      else rest.push(word)
      continue
    }
    flags.push(word)
    const kind = kindOf(word.replace(/^--?/, ''))
    const value = words[index + 1]
    if (kind === undefined || kind === 'bool' || value === undefined) continue
    flags.push(value)
    index++
  }
  return { flags, rest }
}

function valueFile(text: string): FileBackedSetting {
  const equals = text.indexOf('=')
  if (equals < 1) {
    throw configError('CONFIG_FLAG', { flag: 'value-file', problem: 'expected key=file' })
  }
  return { key: text.slice(0, equals).split('.'), path: text.slice(equals + 1) }
}

function splitFlags(args: readonly string[]): { name: string; value: string }[] {
  const found: { name: string; value: string }[] = []
  for (let index = 0; index < args.length; index++) {
    const argument = args[index] ?? ''
    const match = /^--?([^-=][^=]*)(?:=(.*))?$/s.exec(argument)
    if (!match?.[1]) throw strayWordError(argument, found.at(-1)?.name)
    const name = match[1]
    const kind = kindOf(name)
    if (!kind) throw configError('CONFIG_FLAG', { flag: name, problem: 'unknown flag' })
    let value = match[2]
    if (value === undefined && kind === 'bool') value = 'true'
    if (value === undefined) value = args[++index]
    if (value === undefined) throw configError('CONFIG_FLAG', { flag: name, problem: 'a value is required' })
    found.push({ name, value })
  }
  return found
}

/**
 * Builds the error for an unexpected positional argument. If the argument follows a flag, the message omits the
 * argument, which may be a secret that was meant as the flag's value, as in `-encrypt= KEY`.
 */
function strayWordError(word: string, flagBefore: string | undefined): HanseError {
  const problem = 'expected a flag such as -node=name'
  if (flagBefore === undefined) return configError('CONFIG_FLAG', { flag: word, problem })
  return configError('CONFIG_FLAG', {
    flag: flagBefore,
    problem: `it is followed by an unexpected argument (${problem})`,
  })
}

function kindOf(name: string): FlagKind | undefined {
  if (Object.hasOwn(AGENT_FLAGS, name)) return AGENT_FLAGS[name]?.kind
  return Object.hasOwn(OTHER_FLAGS, name) ? OTHER_FLAGS[name] : undefined
}

function flagValue(name: string, kind: FlagKind, text: string): ParsedConfigValue {
  switch (kind) {
    case 'string':
      return text
    case 'bool':
      return boolValue(name, text)
    case 'int':
      if (!/^-?\d{1,15}$/.test(text)) {
        throw configError('CONFIG_FLAG', { flag: name, problem: `expected an integer, got "${text}"` })
      }
      return Number(text)
    case 'list':
      return [text]
    case 'map': {
      const colon = text.indexOf(':')
      return colon === -1 ? { [text]: '' } : { [text.slice(0, colon)]: text.slice(colon + 1) }
    }
  }
}

function boolValue(name: string, text: string): boolean {
  if (['1', 't', 'T', 'true', 'TRUE', 'True'].includes(text)) return true
  if (['0', 'f', 'F', 'false', 'FALSE', 'False'].includes(text)) return false
  throw configError('CONFIG_FLAG', { flag: name, problem: `expected true or false, got "${text}"` })
}

/** Builds a nested object from a key path and a value. */
export function buildNestedObject(path: readonly string[], value: ParsedConfigValue): ParsedConfigObject {
  const [key = '', ...rest] = path
  return { [key]: rest.length === 0 ? value : buildNestedObject(rest, value) }
}
