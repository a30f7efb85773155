/**
 * Gossip errors: invalid network input, invalid requests, and file problems.
 */
import { errorTable } from '#base'

export const gossipError = errorTable({
  GOSSIP_PACKET: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Failed to read gossip packet: ${reason}`,
  },
  GOSSIP_STREAM: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Failed to read gossip stream: ${reason}`,
  },
  GOSSIP_UNDECRYPTABLE: {
    status: 400,
    message: (_: Record<never, never>) => 'No installed keys could decrypt the message',
  },
  GOSSIP_KEY: {
    status: 400,
    message: ({ reason }: { reason: string }) => `Invalid gossip encryption key: ${reason}`,
    hint: () => 'generate a key with: hanse keygen',
  },
  GOSSIP_KEYRING_FILE: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `Failed to read gossip keyring "${path}": ${reason}`,
    hint: () => 'the file must be a JSON array of base64 keys with the primary key first; fix or delete the file',
  },
  GOSSIP_DATA_DIR: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `Failed to store gossip files in "${path}": ${reason}`,
    hint: () => "give this process's user write access, or choose another data_dir",
  },
  GOSSIP_BIND: {
    status: 500,
    message: ({ pool, address, reason }: { pool: string; address: string; reason: string }) =>
      `Failed to listen for ${pool} gossip on "${address}": ${reason}`,
    hint: ({ pool }: { pool: string; address: string; reason: string }) =>
      `choose another address or port: set bind_addr or ports.serf_${pool.toLowerCase()}`,
  },
  GOSSIP_ADVERTISE: {
    status: 500,
    message: ({ pool, address }: { pool: string; address: string }) =>
      `Cannot advertise ${pool} gossip address "${address}": not an IP address that other nodes can reach`,
    hint: () => 'set advertise_addr to an address of this machine',
  },
  GOSSIP_UNKNOWN_NODE: {
    status: 500,
    message: ({ name }: { name: string }) => `No node found with name '${name}'`,
  },
  GOSSIP_TAGS_TOO_LONG: {
    status: 400,
    message: ({ bytes, limit }: { bytes: number; limit: number }) =>
      `Encoded length of tags exceeds limit of ${limit} bytes: ${bytes} bytes`,
  },
  GOSSIP_EVENT_TOO_LARGE: {
    status: 400,
    message: ({ limit }: { limit: number }) => `user event exceeds sane limit of ${limit} bytes before encoding`,
  },
  GOSSIP_QUERY_TOO_LARGE: {
    status: 400,
    message: ({ limit, unit }: { limit: number; unit: 'bytes' | 'pending queries' }) =>
      `query exceeds limit of ${limit} ${unit}`,
  },
  GOSSIP_STOPPED: {
    status: 500,
    message: ({ reason }: { reason: string }) => `Gossip has stopped: ${reason}`,
  },
})
