/**
 * Serializes each filter chain once. A listener's version needs its chains as JSON three times, and many outbound
 * listeners have the same chains. All results equal those of JSON.stringify(), because versions are stored formats.
 */
import type { FilterChain } from '../resources/kinds.ts'

/** The cache is emptied after this much text, so that long-lived chains do not all keep theirs. */
const MAX_CACHED_CHARACTERS = 4 * 1024 * 1024

let texts = new WeakMap<FilterChain, string>()
let characters = 0

/** Returns one chain as JSON. */
export function chainJson(chain: FilterChain): string {
  const known = texts.get(chain)
  if (known !== undefined) return known
  const json = JSON.stringify(chain)
  // The history in a version that a client has made up can contain any value.
  if (typeof chain !== 'object' || chain === null) return json
  characters += json.length
  if (characters > MAX_CACHED_CHARACTERS) [texts, characters] = [new WeakMap(), json.length]
  texts.set(chain, json)
  return json
}

/** Returns a list of chains as JSON. */
export const chainsJson = (chains: readonly FilterChain[]): string => `[${chains.map(chainJson).join()}]`

/** Returns a listener or a history as JSON. @param field - the member that lists its chains */
export function jsonWithChains(holder: object, field: 'filter_chains' | 'selected'): string {
  let members = ''
  for (const [name, value] of Object.entries(holder)) {
    const json = name === field && Array.isArray(value) ? chainsJson(value) : JSON.stringify(value)
    if (json !== undefined) members += `${members && ','}${JSON.stringify(name)}:${json}`
  }
  return `{${members}}`
}
