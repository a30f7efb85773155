/**
 * Snapshot errors: files that are not snapshots, are truncated or modified, or cannot be restored by this Hanse
 * version.
 */
import { errorTable } from '#base'

export const snapshotError = errorTable({
  /** Consul's message for a file that is not gzip data. */
  SNAPSHOT_NO_ARCHIVE: {
    status: 500,
    message: (_: Record<never, never>) => 'failed to decompress snapshot: gzip: invalid header',
    hint: () => 'Specify a file written by `hanse snapshot save`',
  },
  SNAPSHOT_DAMAGED: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot read snapshot: it is damaged (${reason})`,
    hint: () => 'Nothing was changed; use another snapshot, or copy this one again',
  },
  SNAPSHOT_FOREIGN: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot read snapshot: it was not created by Hanse (${reason})`,
    hint: () => '`hanse snapshot restore` imports a Consul snapshot; see docs/reference/consul-import.md',
  },
  SNAPSHOT_NEWER: {
    status: 400,
    message: ({ what, found, known }: { what: string; found: number; known: number }) =>
      `Cannot read snapshot: it has ${what} ${found}, but this version of Hanse supports up to ${known}`,
    hint: () => 'Use the version of Hanse that created the snapshot, or a newer version',
  },
  SNAPSHOT_TOO_LARGE: {
    status: 413,
    message: ({ what, limitBytes }: { what: string; limitBytes: number }) =>
      `Cannot use snapshot: ${what} exceeds the limit of ${limitBytes} bytes`,
  },
  SNAPSHOT_OF_ANOTHER_DATACENTER: {
    status: 400,
    message: ({ found, datacenter }: { found: string; datacenter: string }) =>
      `Cannot restore snapshot: it is from datacenter "${found}", but this is "${datacenter}"`,
    hint: ({ found }: { found: string; datacenter: string }) =>
      `Restore the snapshot in "${found}" (-datacenter), or rename this datacenter to match the snapshot`,
  },
  SNAPSHOT_UNREADABLE: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot restore snapshot: ${reason}`,
    hint: () => 'Nothing was changed; restore the snapshot with the version of Hanse that created it',
  },
  SNAPSHOT_IMPORT_PROVIDER: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Cannot import the Consul snapshot: ${reason}`,
  },
  SNAPSHOT_IMPORT_REFUSED: {
    status: 400,
    message: ({ reasons }: { reasons: string }) => `Cannot import the Consul snapshot: ${reasons}`,
    hint: () => 'Nothing was changed; change or delete these objects in Consul, and save a new snapshot',
  },
  SNAPSHOT_IMPORT_DATACENTER: {
    status: 400,
    message: ({ found, datacenter }: { found: string; datacenter: string }) =>
      `Cannot import the Consul snapshot: it is from datacenter "${found}", but this is "${datacenter}". Certificates and tokens contain the name, so set "datacenter" as on the Consul servers`,
  },
  SNAPSHOT_IMPORT_PEERINGS: {
    status: 400,
    message: ({ peers }: { peers: string }) =>
      `Cannot import the Consul snapshot: its cluster peerings cannot be imported, so calls to and from these peers would fail: ${peers}. Import with -drop-peerings, which keeps exports and intentions. Then peer again under the same names: delete the peering on the peer, run "hanse peering generate-token -name NAME" here, and "peering establish" there`,
  },
  SNAPSHOT_IMPORT_ROLE: {
    status: 400,
    message: ({ role, primaryDatacenter }: { role: string; primaryDatacenter: string }) =>
      `Cannot import the Consul snapshot: it is from a ${role} datacenter, but this server's primary is "${primaryDatacenter}". Set "primary_datacenter" as on the Consul servers`,
  },
  SNAPSHOT_IMPORT_IN_USE: {
    status: 409,
    message: ({ datacenter, reason }: { datacenter: string; reason: string }) =>
      `Cannot import the Consul snapshot: it would replace the CA and the tokens of datacenter "${datacenter}", but ${reason}. Import into servers with empty data directories`,
  },
  SNAPSHOT_IMPORT_NO_TOKEN: {
    status: 403,
    message: ({ reason }: { reason: string }) =>
      `${reason}: this secondary has no tokens yet. To import a Consul snapshot, use the token in "acl.tokens.agent_recovery" or "acl.tokens.local_management" of its configuration`,
  },
  SNAPSHOT_BUSY: {
    status: 429,
    message: ({ limit }: { limit: number }) =>
      `Cannot start snapshot operation: the limit of ${limit} concurrent saves and restores is reached`,
    hint: () => 'Try again when a running save or restore has finished',
  },
  SNAPSHOT_NO_SPACE: {
    status: 500,
    message: ({ directory, reason }: { directory: string; reason: string }) =>
      `Cannot write temporary snapshot file in "${directory}": ${reason}`,
    hint: () => 'Free up space on the disk that holds the data directory',
  },
})
