/**
 * How to reach the Vault that holds the mesh's root. The settings come only from configuration files and are never
 * stored, because they contain credentials.
 */

/** Plain data, so that a reload can compare it. */
export interface VaultSettings {
  /** An `https://` or `http://` URL without a final slash. */
  readonly address: string
  /** The PKI mount, without slashes at its ends. */
  readonly rootPkiPath: string
  /** The namespace of the token or auth method, and by default of the mount. */
  readonly namespace?: string | undefined
  readonly rootPkiNamespace?: string | undefined
  readonly tls?: VaultTlsSettings | undefined
  /** A secret. */
  readonly auth: { readonly token: string } | VaultLogin
  /** The files from which `token` or a login's parameter was loaded. Their current content takes precedence. */
  readonly valueFiles?: Readonly<Record<string, string>>
}

export interface VaultTlsSettings {
  /** Takes precedence over `caPath`. Without either, the system's CAs are trusted. */
  readonly caFile?: string | undefined
  readonly caPath?: string | undefined
  readonly certFile?: string | undefined
  readonly keyFile?: string | undefined
  readonly serverName?: string | undefined
  readonly skipVerify?: boolean | undefined
}

/** A request to `auth/MOUNT/login`. */
export interface VaultLogin {
  readonly mountPath: string
  /** The request's fields, such as `role` or `secret_id`. */
  readonly params: Readonly<Record<string, string>>
  /** Further fields, each with the file from which it is read at every login. */
  readonly paramFiles?: Readonly<Record<string, string>> | undefined
}
