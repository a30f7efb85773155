/**
 * Reads the four switches from a rendered chart, and asks the guard about a change of them.
 */
import assert from 'node:assert/strict'
import { createReleaseReviewer, parseConfigMapSettings } from '#kubernetes'
import { type Rendered, renderUpgrade } from './rendering.ts'

/** Values that set each switch to `value`. */
export const switchesAs = (value: unknown) => ({
  global: {
    tls: { enabled: value },
    acls: { manageSystemACLs: value },
    gossipEncryption: { autoGenerate: value },
    enableConsulNamespaces: value,
  },
})

/** The controller's settings. */
export const settingsIn = (objects: readonly Rendered[]) =>
  objects.flatMap((each) => parseConfigMapSettings(each) ?? [])[0] ?? assert.fail('no settings')

/** Lists the switches that are on. Gossip encryption is represented by the name of its Secret. */
export function switchesIn(objects: readonly Rendered[]): string {
  const { tls, acls, gossip, injection } = settingsIn(objects)
  const all = [tls.enabled && 'tls', acls.manage && 'acls', injection.qualifiedNames && 'namespaces']
  return [...all, gossip.key.secretName].filter(Boolean).join(' ')
}

const ofKind = (objects: readonly Rendered[], wanted: string) => objects.filter(({ kind }) => kind === wanted)

/** Renders `helm upgrade` of the installed objects. */
export const upgrade = (installed: readonly Rendered[], values: object, chart?: string) =>
  renderUpgrade(values, ofKind(installed, 'StatefulSet'), ofKind(installed, 'ConfigMap'), chart)

/** The webhook's reason to reject plain manifests, by the rules of the installed objects; empty if it has none. */
export async function verdict(installed: readonly Rendered[], next: readonly Rendered[]): Promise<string> {
  const rules = installed.flatMap(({ metadata }) => JSON.parse(metadata.annotations?.['guard.hanse/rules'] ?? '[]'))
  const [oldObject = null, object = null] = [installed, next].map((objects) => ofKind(objects, 'Service')[0])
  const reason = await createReleaseReviewer('guard', async () => rules)({ object, oldObject })
  // The API server calls the webhook only if the checksum differs.
  const [before, after] = [oldObject, object].map((each) => each?.metadata.labels?.['guard.hanse/checksum'])
  return before === after ? '' : (reason ?? '')
}
