/**
 * The preflight check for repeated keys: Helm drops them from values files, and servers use only one of the values in
 * `server.extraConfig`.
 */
import { errorMessageOf } from '#base'
import type { KubeObject } from '#kubernetes'
import type { Finding } from '../cluster/finding.ts'
import { findRepetitionInValues } from '../helm/user-values.ts'

/** The key of `server.extraConfig` in the servers' ConfigMap. */
const EXTRA_CONFIG_FILE = 'extra-from-values.json'

/** Reads `server.extraConfig` from the rendered chart, because it may come from the installed release. */
export async function checkRepetitions(
  { valuesFiles }: { readonly valuesFiles: readonly string[] },
  { objects }: { readonly objects: readonly KubeObject[] },
): Promise<readonly Finding[]> {
  const repeated = (text: string): Finding => ({
    level: 'problem',
    what: 'values',
    text,
    hint: 'write each key once, in one document',
  })
  const inFiles = await Promise.all(valuesFiles.map(findRepetitionInValues))
  const findings = inFiles.filter((text) => text !== undefined).map(repeated)
  for (const object of objects) {
    const text: unknown = Reflect.get(object, 'data')?.[EXTRA_CONFIG_FILE]
    if (typeof text !== 'string') continue
    const { findRepetitionsInConfig } = await import('#agent')
    try {
      findings.push(...findRepetitionsInConfig('server.extraConfig', text).map(repeated))
    } catch (error) {
      findings.push({ level: 'problem', what: 'values', text: errorMessageOf(error) })
    }
  }
  return findings
}
