/**
 * Persists the identity of this server's etcd member in `etcd.json`, next to the member's data. With this record, the
 * member can restart without contacting another server, and data from another server or datacenter is rejected with a
 * clear error.
 */
import { existsSync, readdirSync, readFileSync, renameSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { errorMessageOf, replaceFile } from '#base'
import { agentError } from '../agent-errors.ts'
import type { InitialEtcdMember } from './bootstrap.ts'

/** The server that an etcd member belongs to. */
export interface EtcdMemberOwner {
  readonly datacenter: string
  readonly nodeId: string
  readonly name: string
}

/** The persisted record of a server's etcd member. */
export interface EtcdMemberRecord extends EtcdMemberOwner {
  /**
   * The initial members and cluster token, if this member helped to bootstrap the etcd cluster. Undefined if the member
   * joined an existing cluster.
   */
  readonly bootstrap: { readonly members: readonly InitialEtcdMember[]; readonly token: string } | undefined
  /**
   * Whether the member has become a voter. From then on, other members rely on this member's votes and log entries, so
   * this member's data must not be lost.
   */
  readonly begun: boolean
  /** The member's last peer URL. Undefined in records written by earlier Hanse versions. */
  readonly peerUrl?: string | undefined
}

/**
 * Returns the state of a data directory's etcd member. An unreadable record counts as `begun` (the member has been a
 * voter), so that the member's data is preserved.
 */
export function readEtcdMemberState(dataDir: string): 'none' | 'bootstrapping' | 'begun' {
  const path = join(dataDir, RECORD_FILE)
  if (!existsSync(path)) return 'none'
  return parseEtcdMemberRecord(readFileSync(path, 'utf8'))?.begun === false ? 'bootstrapping' : 'begun'
}

const RECORD_FILE = 'etcd.json'

/** The etcd member's files in the data directory: etcd's own data and the member record. */
export class EtcdDirectory {
  /** Absolute path of etcd's data directory. */
  readonly dataDir: string
  readonly #file: string

  constructor(dataDir: string) {
    this.dataDir = etcdMemberPath(dataDir)
    this.#file = resolve(dataDir, RECORD_FILE)
  }

  /** Whether etcd has written a WAL. A member without a WAL can safely start over. */
  get hasData(): boolean {
    const log = join(this.dataDir, 'member', 'wal')
    return existsSync(log) && readdirSync(log).some((name) => name.endsWith('.wal'))
  }

  /** Size of the database file, which counts against the member's quota. */
  get fileBytes(): number {
    return statSync(join(this.dataDir, 'member', 'snap', 'db'), { throwIfNoEntry: false })?.size ?? 0
  }

  /**
   * Reads the record, or returns undefined if there has never been a member.
   * @throws ETCD_FOREIGN without changing anything
   */
  read(owner: EtcdMemberOwner): EtcdMemberRecord | undefined {
    if (!existsSync(this.#file)) {
      if (!existsSync(join(this.dataDir, 'member'))) return undefined
      throw agentError('ETCD_FOREIGN', { path: this.dataDir, reason: 'there is no record of which server owns it' })
    }
    const record = parseEtcdMemberRecord(this.#text())
    if (record === undefined)
      throw agentError('ETCD_FOREIGN', { path: this.#file, reason: 'the member record is malformed' })
    const { datacenter, nodeId, name } = record
    if (datacenter !== owner.datacenter || nodeId !== owner.nodeId || name !== owner.name) {
      const id = nodeId === owner.nodeId ? '' : ` with node ID ${nodeId}`
      const reason = `it belongs to server "${name}"${id} in datacenter "${datacenter}"`
      throw agentError('ETCD_FOREIGN', { path: this.dataDir, reason })
    }
    return record
  }

  #text(): string {
    try {
      return readFileSync(this.#file, 'utf8')
    } catch (error) {
      const reason = `the member record cannot be read: ${errorMessageOf(error)}`
      throw agentError('ETCD_FOREIGN', { path: this.#file, reason }, error)
    }
  }

  write(record: EtcdMemberRecord): void {
    replaceFile(this.#file, `${JSON.stringify(record)}\n`)
  }

  /** Renames the member record to `etcd.json.old`. Call this when this server is no longer an etcd member. */
  forget(): void {
    if (existsSync(this.#file)) renameSync(this.#file, `${this.#file}.old`)
  }

  /** Renames the data directory of a removed member, so that the next start joins as a new member. */
  putAside(nowWallMs: number): void {
    if (existsSync(this.dataDir)) renameSync(this.dataDir, `${this.dataDir}.removed-${nowWallMs}`)
    this.forget()
  }
}

/** Parses a member record. Returns undefined if it is malformed. */
export function parseEtcdMemberRecord(text: string): EtcdMemberRecord | undefined {
  try {
    const { datacenter, nodeId, name, bootstrap, begun, peerUrl } = Object(JSON.parse(text))
    if (!isText(datacenter) || !isText(nodeId) || !isText(name) || typeof begun !== 'boolean') return undefined
    const record = { datacenter, nodeId, name, bootstrap: undefined, begun, ...(isText(peerUrl) && { peerUrl }) }
    if (bootstrap === undefined) return record
    const { members, token } = Object(bootstrap)
    if (!isText(token) || !Array.isArray(members) || !members.every(isInitialMember)) return undefined
    return { ...record, bootstrap: { members, token } }
  } catch {
    return undefined
  }
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== ''
}

function isInitialMember(value: unknown): value is InitialEtcdMember {
  const { name, peerUrl } = Object(value)
  return isText(name) && isText(peerUrl)
}

/** Returns the data directory of a server's managed etcd member. */
export function etcdMemberPath(dataDir: string): string {
  return resolve(dataDir, 'etcd')
}
