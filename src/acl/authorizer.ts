/**
 * The ACL authorizer: the compiled rules of all of a token's policies, which every operation checks.
 *
 * Rules for the same name are merged across policies, with the precedence deny, write, list, read. An exact match beats
 * any prefix, and the longest prefix wins. If no rule matches, the default policy decides, except for ACLs and
 * snapshots, which expose every secret and are never granted by default. `mesh` and `peering` fall back to `operator`
 * if they have no rule.
 *
 * The store treats node and service names as case-insensitive. Rules that restrict access are therefore
 * case-insensitive too: a deny on `payroll` also applies to `PAYROLL`. A rule that grants access is case-sensitive,
 * because certificates preserve the case of names and a verifier may compare them exactly.
 *
 * Source: the public ACL rules reference; test/vectors/http-acl.json.
 */
import { DEFAULT_NAMESPACE, foldCase, intentionPatternCovers, isNamespaceWildcard, parseNamespaceWildcard } from '#base'
import { aclError } from './errors.ts'
import { PRIVATE_KEYS_ACL_KEY } from './names.ts'
import type { RuleTable } from './rule-table.ts'
import {
  type AccessLevel,
  NAMED_ACL_RESOURCES,
  type NamedAclResource,
  UNNAMED_ACL_RESOURCES,
  type UnnamedAclResource,
} from './rules.ts'

/** The decision when no rule matches: `acl.default_policy`. */
export type DefaultPolicy = 'allow' | 'deny'
/** The requested type of access. `list` applies only to keys. */
export type RequestedAccess = 'read' | 'list' | 'write'
/**
 * Whether a token may read all, some or none of the records that a query could return. Determined from the ACL rules
 * alone, not from which records exist.
 */
export type ReadPermissionScope = 'all' | 'some' | 'none'

/** The exact and prefix rules of one resource type, both as written and with case-folded names. */
export interface ResourceRuleTables {
  readonly written: RuleTable
  /** The same rules with case-folded names. Undefined if the resource's names are case-sensitive. */
  readonly folded: RuleTable | undefined
}

/** The exact and prefix rules of each resource type, plus the rules for service intentions. */
export type RulesByResource = Readonly<Record<NamedAclResource | 'intention', ResourceRuleTables>>

const grantsRead = (level: AccessLevel) => level !== 'deny'
const grantsList = (level: AccessLevel) => level === 'list' || level === 'write'
const grantsWrite = (level: AccessLevel) => level === 'write'
const GRANT_CHECKS: Readonly<Record<RequestedAccess, (level: AccessLevel) => boolean>> = {
  read: grantsRead,
  list: grantsList,
  write: grantsWrite,
}

/** The wildcard source or destination of an intention. */
export const INTENTION_WILDCARD = '*'

/** Decides what a set of policies permits. See the file header for rule precedence. */
export class Authorizer {
  readonly #scalars: ReadonlyMap<UnnamedAclResource, AccessLevel>
  readonly #tables: RulesByResource
  readonly #byDefault: boolean
  readonly #aclByDefault: boolean
  /**
   * Whether `read` covers only the catalog, so that config entries and intentions are readable only with `write`. The
   * anonymous token and pods need `service:read` on every service for discovery, which would otherwise show them all.
   */
  readonly isCatalogOnly: boolean

  /**
   * @param manages - whether to grant `acl:read` and `acl:write` when no rule matches. True when ACLs are disabled, and
   *   for a server's internal requests
   */
  constructor(
    scalars: ReadonlyMap<UnnamedAclResource, AccessLevel>,
    tables: RulesByResource,
    byDefault: boolean,
    manages: boolean,
    isCatalogOnly = false,
  ) {
    this.isCatalogOnly = isCatalogOnly
    this.#scalars = scalars
    this.#tables = tables
    this.#byDefault = byDefault
    this.#aclByDefault = manages
  }

  aclRead(): boolean {
    return this.#scalar('acl', grantsRead, this.#aclByDefault)
  }

  aclWrite(): boolean {
    return this.#scalar('acl', grantsWrite, this.#aclByDefault)
  }

  /** Whether the token may access snapshots. Requires `acl:write`, because a snapshot contains every secret. */
  snapshot(): boolean {
    return this.aclWrite()
  }

  keyringRead(): boolean {
    return this.#scalar('keyring', grantsRead, this.#byDefault)
  }

  keyringWrite(): boolean {
    return this.#scalar('keyring', grantsWrite, this.#byDefault)
  }

  operatorRead(): boolean {
    return this.#scalar('operator', grantsRead, this.#byDefault)
  }

  operatorWrite(): boolean {
    return this.#scalar('operator', grantsWrite, this.#byDefault)
  }

  meshRead(): boolean {
    return this.isCatalogOnly ? this.meshWrite() : this.#scalar('mesh', grantsRead, this.operatorRead())
  }

  meshWrite(): boolean {
    return this.#scalar('mesh', grantsWrite, this.operatorWrite())
  }

  /** A deny for a prefix does not count, because it is meant for the KV store. */
  deniesPrivateKeys(): boolean {
    return this.#tables.key.written.exactLevel(PRIVATE_KEYS_ACL_KEY) === 'deny'
  }

  peeringRead(): boolean {
    return this.#scalar('peering', grantsRead, this.operatorRead())
  }

  peeringWrite(): boolean {
    return this.#scalar('peering', grantsWrite, this.operatorWrite())
  }

  agentRead(node: string): boolean {
    return this.#named('agent', node, grantsRead)
  }

  agentWrite(node: string): boolean {
    return this.#named('agent', node, grantsWrite)
  }

  eventRead(name: string): boolean {
    return this.#named('event', name, grantsRead)
  }

  eventWrite(name: string): boolean {
    return this.#named('event', name, grantsWrite)
  }

  identityRead(name: string): boolean {
    return this.#named('identity', name, grantsRead)
  }

  identityWrite(name: string): boolean {
    return this.#named('identity', name, grantsWrite)
  }

  nodeRead(name: string): boolean {
    return this.#named('node', name, grantsRead)
  }

  nodeWrite(name: string): boolean {
    return this.#named('node', name, grantsWrite)
  }

  nodeReadAll(): boolean {
    return this.#all('node', '', grantsRead)
  }

  queryRead(name: string): boolean {
    return this.#named('query', name, grantsRead)
  }

  queryWrite(name: string): boolean {
    return this.#named('query', name, grantsWrite)
  }

  serviceRead(name: string): boolean {
    return this.#named('service', name, grantsRead)
  }

  serviceWrite(name: string): boolean {
    return this.#named('service', name, grantsWrite)
  }

  /** Whether the token may read what config entries and intentions determine for a service. */
  serviceConfigRead(name: string): boolean {
    return this.isCatalogOnly ? this.serviceWrite(name) : this.serviceRead(name)
  }

  serviceReadAll(): boolean {
    return this.#all('service', '', grantsRead)
  }

  serviceReadPrefix(prefix: string): boolean {
    return this.#all('service', prefix, grantsRead)
  }

  /**
   * Whether the token has `service:write` on at least one service. Such a token may read the data that is visible to
   * every mesh service.
   */
  serviceWriteAny(): boolean {
    return this.#byDefault || this.#tables.service.written.some(grantsWrite)
  }

  /**
   * Whether the token has a legitimate reason to send large requests. True if the token has any write permission. Also
   * true if the token has `key:read`, because one transaction can read many keys.
   */
  maySendLargeRequests(): boolean {
    if (this.#byDefault || this.#tables.key.written.some(grantsRead) || [...this.#scalars.values()].some(grantsWrite))
      return true
    return Object.values(this.#tables).some(({ written }) => written.some(grantsWrite))
  }

  sessionRead(node: string): boolean {
    return this.#named('session', node, grantsRead)
  }

  sessionWrite(node: string): boolean {
    return this.#named('session', node, grantsWrite)
  }

  keyRead(key: string): boolean {
    return this.#named('key', key, grantsRead)
  }

  /**
   * Whether all, some or none of the keys under a prefix are readable, based only on the rules and not on which keys
   * exist.
   */
  keyReadCoverage(prefix: string): ReadPermissionScope {
    if (this.#all('key', prefix, grantsRead)) return 'all'
    const { written } = this.#tables.key
    return this.#grants(written.prefixLevel(prefix), grantsRead) || written.someBelow(prefix, grantsRead)
      ? 'some'
      : 'none'
  }

  /**
   * Whether the token may read all, some or none of the records with this name. The result can be `some` because
   * lookups ignore case but grants do not: a lookup of `web` also finds `Web`, which a rule for `web` does not make
   * readable.
   */
  readCoverage(resource: 'node' | 'service' | 'session', name: string): ReadPermissionScope {
    if (this.#named(resource, name, grantsRead)) return 'all'
    const { folded } = this.#tables[resource]
    return folded !== undefined && this.#grants(folded.level(foldCase(name)), grantsRead) ? 'some' : 'none'
  }

  /** Whether keys under a prefix may be listed, when the key list policy is enabled. */
  keyList(prefix: string): boolean {
    return this.#named('key', prefix, grantsList)
  }

  keyWrite(key: string): boolean {
    return this.#named('key', key, grantsWrite)
  }

  /**
   * Whether everything under a prefix may be written or deleted. False if any rule under the prefix grants less than
   * `write`.
   */
  keyWritePrefix(prefix: string): boolean {
    return this.#all('key', prefix, grantsWrite)
  }

  /**
   * Whether a service's intentions are readable. For a wildcard name, the token needs read access to the intentions of
   * at least one matching service.
   */
  intentionRead(name: string): boolean {
    if (this.isCatalogOnly && !this.serviceWrite(name) && !this.intentionWrite(name)) return false
    if (isNamespaceWildcard(name)) {
      const samples = [name, ...this.#tables.intention.written.sampleNames()]
      return samples.some((each) => intentionPatternCovers(name, each) && this.#named('intention', each, grantsRead))
    }
    return name === INTENTION_WILDCARD
      ? this.#byDefault || this.#tables.intention.written.some(grantsRead)
      : this.#named('intention', name, grantsRead)
  }

  /**
   * Whether a service's intentions are writable. For a wildcard name, the token needs write access to the intentions of
   * every matching service. Service names in the `default` namespace have no namespace prefix that a rule could match,
   * so the wildcard for that namespace requires the same access as `*`.
   */
  intentionWrite(name: string): boolean {
    const namespace = parseNamespaceWildcard(name)
    if (name === INTENTION_WILDCARD || namespace === DEFAULT_NAMESPACE) return this.#all('intention', '', grantsWrite)
    if (namespace === undefined) return this.#named('intention', name, grantsWrite)
    return this.#all('intention', name.slice(0, -INTENTION_WILDCARD.length), grantsWrite)
  }

  /** Whether calls between two services are allowed when no intention matches. */
  intentionDefaultAllow(): boolean {
    return this.#byDefault
  }

  /**
   * Checks a permission given as resource and access strings. Used by `/v1/internal/acl/authorize`, through which other
   * components check their clients' tokens. With the access `write-any`, the web UI asks whether any name that starts
   * with the segment is writable.
   *
   * @throws HanseError RESOURCE_UNKNOWN, ACCESS_UNKNOWN
   */
  allows(resource: string, access: string, segment: string): boolean {
    const grants = access === 'read' || access === 'write' || access === 'list' ? GRANT_CHECKS[access] : undefined
    const scalar = this.#scalarAllows(resource, access)
    if (scalar !== undefined) return scalar
    const named = NAMED_ACL_RESOURCES.find((name) => name === resource)
    if (named === undefined && resource !== 'intention') throw aclError('RESOURCE_UNKNOWN', { resource })
    if (access === 'write-any') {
      const { written } = this.#tables[named ?? 'intention']
      return this.#grants(written.prefixLevel(segment), grantsWrite) || written.someBelow(segment, grantsWrite)
    }
    if (grants === undefined || (access === 'list' && named !== 'key')) {
      throw aclError('ACCESS_UNKNOWN', { resource, access })
    }
    if (named !== undefined) return this.#named(named, segment, grants)
    return access === 'write' ? this.intentionWrite(segment) : this.intentionRead(segment)
  }

  /**
   * Checks access to a resource whose rules take no name, such as `acl` or `operator`. Returns undefined for any other
   * resource.
   */
  #scalarAllows(resource: string, access: string): boolean | undefined {
    if (!UNNAMED_ACL_RESOURCES.some((name) => name === resource)) return undefined
    const reads = access === 'read'
    if (!reads && access !== 'write') throw aclError('ACCESS_UNKNOWN', { resource, access })
    switch (resource) {
      case 'acl':
        return reads ? this.aclRead() : this.aclWrite()
      case 'keyring':
        return reads ? this.keyringRead() : this.keyringWrite()
      case 'mesh':
        return reads ? this.meshRead() : this.meshWrite()
      case 'peering':
        return reads ? this.peeringRead() : this.peeringWrite()
      default:
        return reads ? this.operatorRead() : this.operatorWrite()
    }
  }

  #scalar(resource: UnnamedAclResource, grants: (level: AccessLevel) => boolean, otherwise: boolean): boolean {
    const level = this.#scalars.get(resource)
    return level === undefined ? otherwise : grants(level)
  }

  /** Checks access to a named resource. Both the rules as written and the case-folded rules must grant access. */
  #named(resource: keyof RulesByResource, name: string, grants: (level: AccessLevel) => boolean): boolean {
    const { written, folded } = this.#tables[resource]
    if (!this.#grants(written.level(name), grants)) return false
    if (folded === undefined) return true
    const other = foldCase(name)
    return (folded === written && other === name) || this.#grants(folded.level(other), grants)
  }

  /** Whether access is granted to every name that begins with `prefix`. */
  #all(resource: keyof RulesByResource, prefix: string, grants: (level: AccessLevel) => boolean): boolean {
    const { written, folded } = this.#tables[resource]
    const below = (table: RuleTable, from: string) =>
      this.#grants(table.prefixLevel(from), grants) && table.everyBelow(from, grants)
    return below(written, prefix) && (folded === undefined || below(folded, foldCase(prefix)))
  }

  #grants(level: AccessLevel | undefined, grants: (level: AccessLevel) => boolean): boolean {
    return level === undefined ? this.#byDefault : grants(level)
  }
}
