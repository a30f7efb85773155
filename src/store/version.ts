/**
 * The storage format version, shared by all engines. It is recorded in the SQLite file header, in etcd's ID key, and in
 * a snapshot's meta.json. Data with a higher version is rejected before any of it is read.
 *
 * Version 1 is the original format. Version 2 rewrites some records; see migration-final-sigma.ts in state/.
 */

/** The storage format version that this build of Hanse writes. */
export const STORE_VERSION = 2
