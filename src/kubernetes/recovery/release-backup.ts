/**
 * What a backup holds of a Helm release: its values, Secrets and ConfigMaps. The controller encrypts them for the backup's
 * recipients (release-sealer.ts), so the servers can add them to each backup without being able to read them.
 */
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { gunzipSync, gzipSync } from 'node:zlib'
import { decryptBackup, encryptBackup } from '#backup'
import { readBackup } from '#snapshot'
import { type HelmReleaseRef, type HelmValues, isHelmValues } from '../api/helm-release.ts'
import type { KubeObject } from '../api/kube-api.ts'
import type { Secret } from '../api/resources.ts'
import { kubernetesError } from '../errors.ts'

/** The key of the encrypted file in its Secret. */
export const SEALED_RELEASE_KEY = 'release'
/** Where the chart mounts that file in the server pods. */
export const SEALED_RELEASE_PATH = `/consul/secrets/release/${SEALED_RELEASE_KEY}`

const MAX_JSON_BYTES = 32 * 1024 * 1024

/** A Secret or ConfigMap. */
export interface SavedObject extends KubeObject, Pick<Secret, 'type' | 'data' | 'immutable'> {
  readonly binaryData?: Secret['data']
}

/** Everything that is needed to install a release again. */
export interface ReleaseBackup extends HelmReleaseRef {
  readonly datacenter: string
  /** The prefix of the objects' names. */
  readonly name: string
  /** The user-supplied values. Undefined if Helm has not installed the chart itself, as with Argo CD or a parent chart. */
  readonly values?: HelmValues | undefined
  readonly secrets: readonly SavedObject[]
  readonly configMaps: readonly SavedObject[]
}

/** Drops the fields that belong to one cluster. Annotations stay, or cert-manager would issue a new certificate. */
export function portableObject({ metadata, type, immutable, data, binaryData }: SavedObject): SavedObject {
  const { 'kubectl.kubernetes.io/last-applied-configuration': _, ...annotations } = metadata.annotations ?? {}
  return { metadata: { name: metadata.name, labels: metadata.labels, annotations }, type, immutable, data, binaryData }
}

const parseGzippedJson = (bytes: Uint8Array) =>
  JSON.parse(gunzipSync(bytes, { maxOutputLength: MAX_JSON_BYTES }).toString('utf8'))

/** Compresses and encrypts a release. @returns base64 text */
export async function sealRelease(release: ReleaseBackup, recipients: readonly string[]): Promise<string> {
  const sealed = await buffer(encryptBackup(Readable.from([gzipSync(JSON.stringify(release))]), recipients))
  return sealed.toString('base64')
}

/** The inverse of sealRelease(). @throws BACKUP_UNDECRYPTABLE */
export async function unsealRelease(sealed: string, keyFile: string): Promise<ReleaseBackup> {
  return parseGzippedJson(await buffer(decryptBackup(Readable.from([Buffer.from(sealed, 'base64')]), keyFile)))
}

/** Verifies a decrypted backup, and returns its release. @throws BACKUP_WITHOUT_RELEASE, SNAPSHOT_* */
export async function readReleaseBackup(archive: Uint8Array, keyFile: string): Promise<ReleaseBackup> {
  const { files } = await readBackup(Readable.from([archive]))
  const sealed = files.get(`files${SEALED_RELEASE_PATH}`)
  if (sealed === undefined) throw kubernetesError('BACKUP_WITHOUT_RELEASE', {})
  return await unsealRelease(sealed.toString('latin1'), keyFile)
}

/** Reads the user-supplied values from the Secret in which Helm records a revision of this chart. */
export function helmValuesIn({ data }: Secret): HelmValues | undefined {
  try {
    // Helm encodes the record in base64, and so does Kubernetes.
    const { chart, config } = parseGzippedJson(Buffer.from(atob(data?.release ?? ''), 'base64'))
    if (chart.metadata.name !== 'hanse') return undefined
    return isHelmValues(config) ? config : {}
  } catch {
    // The Secrets matter more than the values, which `hanse k8s restore` then asks for.
    return undefined
  }
}
