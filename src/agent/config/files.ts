/**
 * Reads configuration files and directories, and the host's name and addresses. All I/O of configuration loading is in
 * this file.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { hostname, networkInterfaces } from 'node:os'
import { extname, join } from 'node:path'
import { errorCodeOf, errorMessageOf } from '#base'
import { decodeFileText, parseHcl, parseJson } from '#codec'
import { configError } from './errors.ts'
import type { ConfigSource } from './flags.ts'
import type { ParsedConfigObject, ParsedConfigValue } from './text.ts'

/** Maximum number of files in a configuration directory. */
const MAX_DIRECTORY_FILES = 10_000

/** The host information that the configuration depends on. */
export interface HostEnvironment {
  hostname(): string
  addresses(): readonly HostInterfaceAddress[]
  /** Returns the name of the interface that has the default route, or undefined if that interface is unknown. */
  defaultInterface?(): string | undefined
  /** Returns an interface's Linux flags, or undefined if they are unknown. */
  interfaceFlags?(name: string): number | undefined
}

/** An address of this host, with its interface. */
export interface HostInterfaceAddress {
  /** Interface name. */
  readonly name: string
  readonly address: string
  readonly family: 'IPv4' | 'IPv6'
  /** Whether the address belongs to the loopback interface. */
  readonly internal: boolean
  /** The address with its prefix length, such as "10.0.0.5/24". */
  readonly cidr?: string | null
}

export const realHostEnvironment: HostEnvironment = {
  hostname,
  addresses: () =>
    Object.entries(networkInterfaces()).flatMap(([name, list]) =>
      (list ?? []).map(({ address, family, internal, cidr }) => ({ name, address, family, internal, cidr })),
    ),
  defaultInterface: () => {
    const ipv4 = systemText('/proc/net/route').match(/^(\S+)\t0{8}\t/m)
    // The last column of the IPv6 routing table is the interface name. Skip "lo", whose default routes are only reject
    // routes.
    const ipv6 = systemText('/proc/net/ipv6_route').match(/^0{32} 00 .* (?!lo$)(\S+)$/m)
    return ipv4?.[1] ?? ipv6?.[1]
  },
  interfaceFlags: (name) => {
    const flags = Number(systemText(`/sys/class/net/${name}/flags`).trim() || Number.NaN)
    return Number.isNaN(flags) ? undefined : flags
  },
}

/** Reads a Linux /proc or /sys file. Returns '' on other systems. */
function systemText(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** A parsed configuration source, with the name that identifies the source in messages. */
export interface ParsedConfigSource {
  readonly name: string
  readonly value: ParsedConfigObject
}

/**
 * Reads the sources in order. A directory expands to its `.json` and `.hcl` files in lexical order.
 *
 * @param format - overrides the format of all files; by default the file extension determines it
 * @throws HanseError CONFIG_FILE_FORMAT if the format of an explicitly named file is unknown; CONFIG_FILE_UNREADABLE,
 *   HCL_SYNTAX, JSON_SYNTAX, TEXT_ENCODING, TEXT_TOO_LARGE
 */
export function readConfigSources(
  sources: readonly ConfigSource[],
  format: 'json' | 'hcl' | undefined,
): ParsedConfigSource[] {
  return sources.flatMap((source) => {
    if (source.type === 'text') return [{ name: source.name, value: parseHcl(source.text, textSource(source.name)) }]
    const isDirectory = onDisk(source.path, () => statSync(source.path).isDirectory())
    const files = isDirectory ? directoryFiles(source.path, format) : [source.path]
    return files.flatMap((file) => readOne(file, format))
  })
}

const textSource = (file: string) => ({ file, holdsSecrets: true })

function directoryFiles(path: string, format: string | undefined): string[] {
  const entries = onDisk(path, () => readdirSync(path, { withFileTypes: true }))
  if (entries.length > MAX_DIRECTORY_FILES) {
    throw configError('CONFIG_FILE_UNREADABLE', { file: path, reason: `more than ${MAX_DIRECTORY_FILES} files` })
  }
  return entries
    .filter(
      (entry) => !entry.isDirectory() && (format !== undefined || ['.json', '.hcl'].includes(extname(entry.name))),
    )
    .map((entry) => entry.name)
    .sort()
    .map((name) => join(path, name))
    .filter((file) => onDisk(file, () => statSync(file).isFile()))
}

function readOne(file: string, format: 'json' | 'hcl' | undefined): ParsedConfigSource[] {
  const kind = format ?? extname(file).slice(1).toLowerCase()
  if (kind !== 'json' && kind !== 'hcl') throw configError('CONFIG_FILE_FORMAT', { file })
  const text = readText(file)
  if (kind === 'hcl') return [{ name: file, value: parseHcl(text, textSource(file)) }]
  if (text.trim() === '') return [{ name: file, value: {} }]
  const value = parseJson(text, textSource(file))
  if (!isObject(value)) throw configError('CONFIG_FILE_UNREADABLE', { file, reason: 'expected a JSON object' })
  return [{ name: file, value }]
}

/** Reads a single value from a file, without surrounding whitespace. @throws HanseError CONFIG_FILE_UNREADABLE */
export function readConfigValueFromFile(file: string): string {
  return readText(file).trim()
}

const readText = (file: string): string =>
  decodeFileText(
    onDisk(file, () => readFileSync(file)),
    file,
  )

function isObject(value: ParsedConfigValue): value is ParsedConfigObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function onDisk<T>(file: string, read: () => T): T {
  try {
    return read()
  } catch (thrown) {
    const code = errorCodeOf(thrown)
    const reason =
      code === 'ENOENT' ? 'no such file or directory' : code === 'EACCES' ? 'permission denied' : errorMessageOf(thrown)
    throw configError('CONFIG_FILE_UNREADABLE', { file, reason }, thrown)
  }
}
