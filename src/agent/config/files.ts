/**
 * Reading configuration files and directories: the one place of the configuration that touches disk and machine.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { hostname, networkInterfaces } from 'node:os'
import { extname, join } from 'node:path'
import { codeOf, messageOf } from '#base'
import { parseHcl, parseJson, textOf } from '#codec'
import { configError } from './errors.ts'
import type { ConfigSource } from './flags.ts'
import { notePlace, noteRepeat, type TextObject, type TextValue } from './text.ts'

/** Most files that one directory may hold. */
const MAX_DIRECTORY_FILES = 10_000

/** What the configuration asks of the machine. */
export interface Machine {
  hostname(): string
  addresses(): readonly MachineAddress[]
  /** The interface with the default route; undefined where that is not known. */
  defaultInterface?(): string | undefined
  /** Flags of an interface as Linux has them; undefined where they are not known. */
  interfaceFlags?(name: string): number | undefined
}

/** An address of this machine, with the interface that has it. */
export interface MachineAddress {
  /** Of the interface. */
  readonly name: string
  readonly address: string
  readonly family: 'IPv4' | 'IPv6'
  /** Of the loopback interface. */
  readonly internal: boolean
  /** With the length of its network's prefix: "10.0.0.5/24". */
  readonly cidr?: string | null
}

export const thisMachine: Machine = {
  hostname,
  addresses: () =>
    Object.entries(networkInterfaces()).flatMap(([name, list]) =>
      (list ?? []).map(({ address, family, internal, cidr }) => ({ name, address, family, internal, cidr })),
    ),
  defaultInterface: () => {
    const ipv4 = systemText('/proc/net/route').match(/^(\S+)\t0{8}\t/m)
    // The last column is the interface's name; default routes of "lo" only refuse traffic.
    const ipv6 = systemText('/proc/net/ipv6_route').match(/^0{32} 00 .* (?!lo$)(\S+)$/m)
    return ipv4?.[1] ?? ipv6?.[1]
  },
  interfaceFlags: (name) => {
    const flags = Number(systemText(`/sys/class/net/${name}/flags`).trim() || Number.NaN)
    return Number.isNaN(flags) ? undefined : flags
  },
}

/** What Linux tells in a file; empty on other systems. */
function systemText(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}

/** A parsed source, with the name by which messages refer to it. */
export interface ParsedSource {
  readonly name: string
  readonly value: TextObject
}

/**
 * Reads sources in their order; a directory stands for its `.json` and `.hcl` files in lexical order.
 *
 * @param format - of all files, whatever their names; without it a name must tell
 * @throws HanseError CONFIG_FILE_FORMAT for a named file whose format nothing tells; CONFIG_FILE_UNREADABLE, HCL_SYNTAX,
 * JSON_SYNTAX, TEXT_ENCODING, TEXT_TOO_LARGE
 */
export function readSources(sources: readonly ConfigSource[], format: 'json' | 'hcl' | undefined): ParsedSource[] {
  return sources.flatMap((source) => {
    if (source.type === 'text') return [{ name: source.name, value: parseHcl(source.text, textSource(source.name)) }]
    const isDirectory = onDisk(source.path, () => statSync(source.path).isDirectory())
    const files = isDirectory ? directoryFiles(source.path, format) : [source.path]
    return files.flatMap((file) => readOne(file, format))
  })
}

const textSource = (file: string) => ({ file, notePlace, noteRepeat, holdsSecrets: true })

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

function readOne(file: string, format: 'json' | 'hcl' | undefined): ParsedSource[] {
  const kind = format ?? extname(file).slice(1).toLowerCase()
  if (kind !== 'json' && kind !== 'hcl') throw configError('CONFIG_FILE_FORMAT', { file })
  const text = readText(file)
  if (kind === 'hcl') return [{ name: file, value: parseHcl(text, textSource(file)) }]
  if (text.trim() === '') return [{ name: file, value: {} }]
  const value = parseJson(text, textSource(file))
  if (!isObject(value)) throw configError('CONFIG_FILE_UNREADABLE', { file, reason: 'expected a JSON object' })
  return [{ name: file, value }]
}

/** The one line of a file that holds a value. @throws HanseError CONFIG_FILE_UNREADABLE */
export function readValue(file: string): string {
  return readText(file).trim()
}

const readText = (file: string): string =>
  textOf(
    onDisk(file, () => readFileSync(file)),
    file,
  )

function isObject(value: TextValue): value is TextObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function onDisk<T>(file: string, read: () => T): T {
  try {
    return read()
  } catch (thrown) {
    const code = codeOf(thrown)
    const reason =
      code === 'ENOENT' ? 'no such file or directory' : code === 'EACCES' ? 'permission denied' : messageOf(thrown)
    throw configError('CONFIG_FILE_UNREADABLE', { file, reason }, thrown)
  }
}
