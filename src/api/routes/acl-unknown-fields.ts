/**
 * Decides what happens to the parts of an ACL write that Hanse would ignore. In an ACL object, a missing field means
 * "unrestricted", so an ignored field can grant more than the client asked for.
 */
import { findIgnoredRules } from '#acl'

/** A JSON field that the schema lacks. */
export interface UnknownField {
  /** The name with its parents, such as `ServiceIdentities[0].Datacenter`. */
  readonly path: string
  readonly name: string
  readonly value: unknown
}

/** A part of a write that has no effect. */
export interface IgnoredPart {
  readonly path: string
  /** The error text, if the write is rejected. */
  readonly problem: string
  readonly looksLikeRestriction: boolean
}

/** Consul Enterprise's scopes. Hanse has only the default one. */
const SCOPES = /^(?:namespace|partition|authmethodnamespace)$/i
/** Consul's fields that Hanse does not implement, and that its clients send with empty values. */
const UNIMPLEMENTED = /^(?:namespacerules|rules)$/i
/** Fields that only responses have: of token lists, `?expanded`, and bootstrap. A client may write them back. */
const TOKEN_RESPONSE_FIELDS =
  /^(?:id|legacy|expanded(?:policies|roles)|namespacedefault(?:policy|role)ids|agentacl(?:default|down)policy|resolvedbyagent)$/i
/** Words for a limit in time, in place, or on who may do what. They are matched without separators. */
const RESTRICTION_WORDS =
  /ttl|expir|valid|until|notafter|notbefore|life|duration|^lease|timeout|max|limit|datacent|^dcs?$|dcs$|region|local|scope|namespace|partition|peer|selec|filter|condition|bound|cidr|audience|issuer|restrict|only|allow|deny|denied|except|exclu|disable|rule|polic|role/

/** Returns the unknown fields that are not harmless parts of Consul's API. */
export function ignoredFields(fields: readonly UnknownField[], isToken: boolean): readonly IgnoredPart[] {
  return fields.flatMap(({ path, name, value }): IgnoredPart[] => {
    if (isToken && TOKEN_RESPONSE_FIELDS.test(path)) return []
    if (SCOPES.test(name) || UNIMPLEMENTED.test(name)) {
      if (isEmpty(value) || (SCOPES.test(name) && value === 'default')) return []
      return [{ path, problem: `field ${JSON.stringify(path)} is not supported`, looksLikeRestriction: true }]
    }
    const words = name.toLowerCase().replace(/[^a-z]/g, '')
    const where = path === name ? '' : ` at ${path}`
    const problem = `json: unknown field ${JSON.stringify(name)}${where}`
    return [{ path, problem, looksLikeRestriction: !isEmpty(value) && RESTRICTION_WORDS.test(words) }]
  })
}

/** Returns the parts of a policy's rules that have no effect. */
export function ignoredRules(rules: string) {
  const { unknown, repeated } = findIgnoredRules(rules)
  return {
    unknown: unknown.map(
      ({ path, restricts }): IgnoredPart => ({
        path: `Rules.${path}`,
        problem: `unknown or unsupported key ${JSON.stringify(path)} in Rules`,
        looksLikeRestriction: restricts,
      }),
    ),
    repeated: repeated.map((path) => `Rules.${path}`),
  }
}

function isEmpty(value: unknown): boolean {
  return !value || value === '0s' || (typeof value === 'object' && Object.keys(value).length === 0)
}
