/**
 * The messages between a server and its S3 client process. This file contains only types.
 */

/** A bucket, and how to authenticate to it. For anything that is empty, the AWS SDK's own configuration applies. */
export interface BucketAccess {
  /** The bucket's URL, with the bucket in the host name or in the path; or `s3://BUCKET`. */
  readonly bucketUrl: string
  readonly region: string
  readonly credentialsFile: string
  readonly profile: string
}

/** The requests of the client. Each is retried, and carries a bounded amount of data. */
export interface BucketRequests {
  list(prefix: string, token: string | undefined): Promise<{ keys: readonly string[]; next: string | undefined }>
  put(key: string, body: Uint8Array): Promise<void>
  /** Returns the upload's ID. */
  startUpload(key: string): Promise<string>
  /** Returns the part's ETag. Parts are numbered from 1. */
  putPart(key: string, upload: string, part: number, body: Uint8Array): Promise<string>
  completeUpload(key: string, upload: string, etags: readonly string[]): Promise<void>
  abortUpload(key: string, upload: string): Promise<void>
  /** Returns some of an object's bytes from `offset`. */
  read(key: string, offset: number): Promise<{ bytes: Uint8Array; isLast: boolean }>
  delete(key: string): Promise<void>
}

/** A message to the client process. */
export interface ClientRequest {
  readonly access: BucketAccess
  readonly method: keyof BucketRequests
  readonly args: readonly unknown[]
}

/** A message from the client process. */
export type ClientResponse = { readonly result: unknown } | { readonly failure: string }
