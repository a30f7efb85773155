/**
 * Bootstrap data that the server embeds in the HTML page, so that the UI needs no API request to load it.
 */

/** Metadata about a config entry kind. */
export interface ConfigEntryKindInfo {
  readonly about: string
  /** The ACL resource on which write permission is needed to change entries of this kind. */
  readonly write: 'service' | 'intention' | 'mesh'
  /** An example entry, for kinds that users can create. */
  readonly example?: Readonly<Record<string, unknown>>
}

/** Information about the server that serves the UI. */
export interface ServerInfo {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** Whether ACLs are enabled, in which case anonymous users may see nothing. */
  readonly accessControl: boolean
  readonly version: string
  readonly entryKinds: Readonly<Record<string, ConfigEntryKindInfo>>
}

const text = document.querySelector<HTMLMetaElement>('meta[name="hanse"]')?.content ?? '{}'
export const serverInfo: ServerInfo = JSON.parse(text)

/** Describes the session behind `hanse k8s ui`, whose proxy holds the token and accepts no other. */
export const proxySession = document.documentElement.dataset['signedIn']
