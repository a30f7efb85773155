/**
 * Loads an agent's configuration from flags and files. The result is one frozen value, or an error that lists every
 * problem.
 *
 * Precedence is the same as in Consul: defaults, -dev, files and directories in the given order, -hcl, -value-file,
 * flags. Later scalars win and lists are concatenated. Only files.ts does I/O, and environment variables are never
 * read.
 */

import { isWildcardAddress } from '#base'
import { buildConfig } from './build.ts'
import { type DecodeContext, decodeConfigTree } from './decode.ts'
import { buildConfigEntries } from './entries.ts'
import { ConfigProblems, configError } from './errors.ts'
import { type HostEnvironment, readConfigSources, readConfigValueFromFile, realHostEnvironment } from './files.ts'
import { buildNestedObject, type ConfigSource, parseAgentFlags } from './flags.ts'
import { CONFIG_KEYS } from './keys.ts'
import { mergeConfigTreeInto } from './merge.ts'
import { ConfigTreeReader } from './read.ts'
import type { RuntimeConfig } from './runtime.ts'
import { readImpliedSwitches } from './switches.ts'
import type { ParsedConfigObject } from './text.ts'
import { type ConfigTree, describeConfigKeySource, setConfigKeySource } from './tree.ts'
import { validateConfig } from './validate.ts'
import { validateServicesAndChecks } from './validate-definitions.ts'

export interface LoadConfigInput {
  /** The arguments of `hanse agent`, without the command name. */
  readonly args?: readonly string[]
  /** Files and directories to load before those in `args`. Used by `hanse validate`. */
  readonly paths?: readonly string[]
  /** Format of files without a known extension. `-config-format` in `args` takes precedence. */
  readonly format?: 'json' | 'hcl'
  /** Host name and addresses. Defaults to this host. */
  readonly machine?: HostEnvironment
  /** Collects the warnings, for a caller that reports them even if loading fails. */
  readonly warnings?: string[]
}

/** A loaded and validated configuration. */
export interface LoadedConfig {
  readonly config: RuntimeConfig
  /** Warnings to print at startup, in order. */
  readonly warnings: readonly string[]
  /**
   * The configuration files and directories, plus any files that the configuration refers to and that are read again on
   * reload, such as certificates.
   */
  readonly files: readonly string[]
}

/** The source name used in messages for keys that `-dev` sets. */
const DEV_SOURCE = 'flag -dev'

const REPEATED = 'it is set more than once, to different values'

/** Defaults that -dev applies before files and flags: a single server on loopback without persistence. */
const DEV_DEFAULTS: ParsedConfigObject = {
  server: true,
  bootstrap: true,
  bind_addr: '127.0.0.1',
  advertise_addr: '127.0.0.1',
  log_level: 'debug',
  disable_keyring_file: true,
  connect: { enabled: true },
  performance: { leave_drain_time: '0s' },
  gossip_lan: { gossip_interval: '100ms', probe_interval: '100ms', probe_timeout: '100ms', suspicion_mult: 3 },
  gossip_wan: { gossip_interval: '100ms', probe_interval: '100ms', probe_timeout: '100ms', suspicion_mult: 3 },
}

/** What a configuration was built from. */
interface ConfigOrigin {
  /** The merged settings of all files and flags, secrets included. */
  readonly settings: ConfigTree
  /** The configuration files and directories. */
  readonly paths: readonly string[]
}

/** Kept outside RuntimeConfig, which the HTTP API shows. */
const origins = new WeakMap<RuntimeConfig, ConfigOrigin>()

/** Returns what a result of loadConfig() was built from, for backups. */
export const configOriginOf = (config: RuntimeConfig): ConfigOrigin =>
  origins.get(config) ?? { settings: {}, paths: [] }

/** Reads the settings that a result of loadConfig() was built from. */
export const configReaderOf = (config: RuntimeConfig): ConfigTreeReader =>
  new ConfigTreeReader(configOriginOf(config).settings, CONFIG_KEYS)

function mergeSources(input: LoadConfigInput) {
  const { warnings = [] } = input
  const problems = new ConfigProblems()
  const flags = parseAgentFlags(input.args ?? [])
  const before: ConfigSource[] = (input.paths ?? []).map((path) => ({ type: 'file', path }))
  const format = flags.format ?? input.format
  const fromFiles = readConfigSources([...before, ...flags.sources], format)
  const parsed = [...fromFiles, ...readConfigSources(flags.fragments, format)]

  const tree: ConfigTree = {}
  if (flags.dev)
    mergeConfigTreeInto(tree, decodeConfigTree(DEV_DEFAULTS, CONFIG_KEYS, { file: DEV_SOURCE, problems, warnings }))
  for (const { name, value } of parsed) {
    mergeConfigTreeInto(tree, decodeConfigTree(value, CONFIG_KEYS, { file: name, problems, warnings }))
  }
  for (const { key, path } of flags.valueFiles) {
    const text = readConfigValueFromFile(path)
    const context = { file: path, problems, warnings }
    if (text === '') noteEmptyValue(key.join('.').toLowerCase(), context)
    mergeConfigTreeInto(tree, decodeConfigTree(buildNestedObject(key, text), CONFIG_KEYS, context))
  }
  for (const { flag, value } of flags.settings) {
    mergeConfigTreeInto(tree, decodeConfigTree(value, CONFIG_KEYS, { file: `flag -${flag}`, problems, warnings }))
  }
  removeConflictingDevDefaults(tree, flags.dev)
  return { tree, flags, before, fromFiles, problems, warnings }
}

/** Loads settings that need not form a complete configuration. @throws as loadConfig() */
export function loadConfigTree(input: LoadConfigInput): ConfigTree {
  const { tree, problems } = mergeSources(input)
  problems.throwIfAny()
  return tree
}

/**
 * Describes the repetitions that `loadConfig()` would report in one file, without the rest of the configuration.
 *
 * @throws HanseError HCL_SYNTAX, JSON_SYNTAX, TEXT_TOO_LARGE
 */
export function findRepetitionsInConfig(name: string, text: string): readonly string[] {
  const problems = new ConfigProblems()
  for (const { value } of readConfigSources([{ type: 'text', name, text }], undefined)) {
    const tree = decodeConfigTree(value, CONFIG_KEYS, { file: name, problems, warnings: [] })
    buildConfigEntries(new ConfigTreeReader(tree, CONFIG_KEYS), problems, [])
  }
  return problems.repeatedKeys.map(({ key, place, problem = REPEATED }) => `key "${key}" at ${place}: ${problem}`)
}

/**
 * Loads, merges, validates and freezes the configuration.
 *
 * @throws HanseError CONFIG_* (CONFIG_SEVERAL for multiple problems), HCL_SYNTAX, JSON_SYNTAX, TEXT_TOO_LARGE
 */
export function loadConfig(input: LoadConfigInput): LoadedConfig {
  const { tree, flags, before, fromFiles, problems, warnings } = mergeSources(input)
  const reader = new ConfigTreeReader(tree, CONFIG_KEYS)
  const machine = input.machine ?? realHostEnvironment
  const implied = readImpliedSwitches(reader, flags.dev, problems)
  const { dev, valueFiles } = flags
  const config = buildConfig({ tree, reader, implied, machine, dev, problems, warnings, valueFiles })
  validateConfig({ config, reader, implied, problems, warnings })
  validateServicesAndChecks(config, problems, warnings)
  // Consul starts with such files, which generators often write.
  for (const { key, place, problem = REPEATED } of problems.repeatedKeys)
    warnings.push(`Key "${key}" at ${place} loses a value: ${problem}`)
  problems.throwIfAny()
  const read = [...before, ...flags.sources].flatMap((source) => (source.type === 'text' ? [] : [source.path]))
  const files = new Set([
    ...read,
    ...fromFiles.map(({ name }) => name),
    ...flags.valueFiles.map(({ path }) => path),
    ...tlsFilePaths(config),
  ])
  files.delete('')
  origins.set(config, { settings: tree, paths: read })
  return { config: deepFreeze(config), warnings, files: [...files] }
}

/** Returns the certificate and key files that a reload reads. */
function tlsFilePaths({ tls, store }: RuntimeConfig): string[] {
  const ofEtcd = store.kind === 'named-etcd' ? [store.caFile, store.certFile, store.keyFile] : []
  return [...Object.values(tls).flatMap((each) => [each.caFile || each.caPath, each.certFile, each.keyFile]), ...ofEtcd]
}

const OPEN_ACL_BOOTSTRAP_RISK = 'anyone could bootstrap the ACL system'

/**
 * Configuration keys for which an empty value makes the server less secure, each mapped to a description of the
 * consequence. Token keys that are not listed are safe to leave empty, because a missing token only reduces
 * permissions.
 */
const INSECURE_IF_EMPTY: ReadonlyMap<string, string> = new Map([
  ['encrypt', 'gossip would not be encrypted'],
  ['acl.tokens.initial_management', OPEN_ACL_BOOTSTRAP_RISK],
  ['acl.tokens.master', OPEN_ACL_BOOTSTRAP_RISK],
  ['acl_master_token', OPEN_ACL_BOOTSTRAP_RISK],
])

/** Reports an empty -value-file, which usually means that a secret was not delivered. */
function noteEmptyValue(key: string, { file, problems, warnings }: DecodeContext): void {
  const opened = INSECURE_IF_EMPTY.get(key)
  if (opened === undefined) warnings.push(`Key "${key}" has no value: its file "${file}" is empty`)
  else
    problems.add(configError('CONFIG_INVALID_VALUE', { key, place: file, problem: `the file is empty, so ${opened}` }))
}

/** Removes the -dev defaults that conflict with explicit settings. */
function removeConflictingDevDefaults(tree: ConfigTree, dev: boolean): void {
  const isOwn = (key: string) => describeConfigKeySource(tree, key).startsWith(DEV_SOURCE)
  // Advertise the explicitly configured bind address instead of loopback.
  if (dev && isOwn('advertise_addr') && !isOwn('bind_addr') && !isWildcardAddress(tree['bind_addr'])) {
    delete tree['advertise_addr']
  }
  if (dev && tree['server'] === false) {
    tree['bootstrap'] = false
    setConfigKeySource(tree, 'bootstrap', DEV_SOURCE)
  }
}

function deepFreeze<T>(value: T): T {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value
  for (const member of Object.values(value)) deepFreeze(member)
  return Object.freeze(value)
}
