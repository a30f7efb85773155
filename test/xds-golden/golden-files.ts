/**
 * Renders the golden files: for each scenario, the effects of its updates and the resources that Envoy has at the end.
 *
 * The text is abbreviated for review. Each resource also has a digest of its bytes, so no change goes unnoticed.
 */
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { inflateRawSync } from 'node:zlib'
import { playAll } from '../xds-diff/play.ts'
import { decode } from '../xds-diff/report.ts'
import type { SentResource } from '../xds-diff/scenario.ts'
import { compactYaml } from './compact-yaml.ts'
import { digest, EnvoyState, isLane } from './envoy-state.ts'
import { goldenScenarios } from './scenarios.ts'

export const GOLDEN_FOLDER = join(import.meta.dirname, 'resources')
const WIDTH = 130

/** Returns the text of each file by its name. */
export async function renderGoldenFiles(): Promise<Map<string, string>> {
  const scenarios = goldenScenarios()
  const recordings = await playAll(scenarios)
  const envoys = new Map<string | undefined, EnvoyState>()
  return new Map(
    scenarios.map(({ name, about, base, steps }, at) => {
      const envoy = new EnvoyState()
      envoys.set(name, envoy)
      const effects = steps.flatMap((_, step) => envoy.replay(recordings[at]!, step))
      const content = { ...(steps.length > 1 && { effects }), ...differences(envoys.get(base), envoy) }
      const scope = base ? `Shows what differs from ${base}.yaml. "same" refers to that file, or else` : '"same" refers'
      return [
        `${name}.yaml`,
        compactYaml([about, `${scope} to the lane above. Written by \`npm run xds:golden\`.`], content, WIDTH),
      ]
    }),
  )
}

function differences(base: EnvoyState | undefined, { resources }: EnvoyState): object {
  const keys = [...new Set([...(base?.resources.keys() ?? []), ...resources.keys()])].sort()
  const changed = keys.filter((key) => !isDeepStrictEqual(base?.resources.get(key), resources.get(key)))
  return Object.fromEntries(
    changed.map((key, at) => {
      const above = changed[at - 1] ?? ''
      const similar = base?.resources.get(key) ?? (isLane(key) && isLane(above) ? resources.get(above) : undefined)
      return [shortText(key), describe(resources.get(key), similar)]
    }),
  )
}

/** Only names the fields and filter chains that are equal in `similar`. */
function describe(resource: SentResource | undefined, similar: SentResource | undefined): unknown {
  if (!resource) return 'absent'
  const { name: _, cluster_name: __, ...fields } = Object(decode(resource))
  const known = Object(decode(similar))
  const same = Object.keys(fields).filter((key) => isDeepStrictEqual(fields[key], known[key]))
  for (const key of same) delete fields[key]
  fields.filter_chains &&= fields.filter_chains.map((chain: { readonly name?: string }) =>
    known.filter_chains?.some((each: object) => isDeepStrictEqual(each, chain)) ? { same: chain.name } : chain,
  )
  const xds = { version: shortVersion(resource.version), bytes: digest(resource.bytes) }
  return abbreviate({ xds, ...(same.length > 0 && { same: same.join(' ') }), ...fields })
}

/** Replaces a chain history with the digest of its text, because zlib's output depends on its build and on the CPU. */
const shortVersion = (version: string): string =>
  version
    .replace(/(?<=^\w+~\w+\.\w+\.).+/, (history) => digest(inflateRawSync(Buffer.from(history, 'base64url'))))
    .replace(/^([0-9a-f]{12})[0-9a-f]{52}/, '$1')

const shortText = (text: string): string =>
  text.replace(/^type\.googleapis\.com\/.*\./, '').replaceAll('11111111-2222-3333-4444-555555555555', 'ID')

/** Shortens type URLs and the trust domain, and writes `a: { b: 1 }` as `a.b: 1`. */
function abbreviate(value: unknown): unknown {
  if (typeof value === 'string') return shortText(value)
  if (Array.isArray(value)) return value.map(abbreviate)
  if (!isMap(value)) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, each]) => {
      const short = abbreviate(each)
      const [only, second] = isMap(short) ? Object.entries(short) : []
      return only && !second ? [`${shortText(key)}.${only[0]}`, only[1]] : [shortText(key), short]
    }),
  )
}

const isMap = (value: unknown): value is object => typeof value === 'object' && value !== null && !Array.isArray(value)
