/**
 * Declares the two single-record CA tables: the public roots and the signing CA.
 *
 * The signing CA has its own table for two reasons. First, its record changes whenever a block of serial numbers is
 * reserved, and that must not wake blocking queries on the roots. Second, it holds a private key, which is also why
 * only servers may access the store's files.
 */
import { CAConfiguration, CARoot, list, map, string, struct, uint } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

/**
 * The federation's CA roots that this datacenter trusts and serves, together with this datacenter's CA configuration.
 */
export const StoredRoots = struct('StoredRoots', {
  ClusterID: string,
  Configuration: CAConfiguration,
  Roots: list(CARoot),
  CreateIndex: uint,
  ModifyIndex: uint,
})
export type StoredRoots = ReturnType<typeof StoredRoots.of>

/** The CA that signs leaf certificates in this datacenter. `KeyPEM` is a secret, and is empty until the CA exists. */
export const StoredSigningCa = struct('StoredAuthority', {
  RootID: string,
  CertPEM: string,
  KeyPEM: string,
  Chain: list(string),
  /** The lowest serial number that has never been used. */
  NextSerial: uint,
  /** When each root stops being trusted, in wall-clock milliseconds. */
  PruneAtMs: map(uint),
  CreateIndex: uint,
  ModifyIndex: uint,
})
export type StoredSigningCa = ReturnType<typeof StoredSigningCa.of>

const SINGLETON_KEY = 'only'
export const caRootsRecordKey: string = joinKeyParts('connect-ca-roots', SINGLETON_KEY)
export const signingCaRecordKey: string = joinKeyParts('connect-ca-authority', SINGLETON_KEY)

export const caRootsTable: TableDeclaration<StoredRoots> = {
  name: 'connect-ca-roots',
  schema: StoredRoots,
  matchesKey: (_, key) => key === SINGLETON_KEY,
  indexes: {},
}

export const signingCaTable: TableDeclaration<StoredSigningCa> = {
  name: 'connect-ca-authority',
  schema: StoredSigningCa,
  matchesKey: (_, key) => key === SINGLETON_KEY,
  indexes: {},
}
