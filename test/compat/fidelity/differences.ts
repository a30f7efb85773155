/**
 * Everything that HTTP, gRPC and TCP clients and applications may see differently in the mesh. The differential suite
 * fails for any other difference, and docs/reference/protocol-differences.md is generated from this table.
 */

/** One row. The texts are Markdown, with links from docs/reference/. */
export interface Difference {
  readonly protocol: 'HTTP' | 'HTTP/1.1' | 'HTTP/2 and gRPC' | 'WebSocket' | 'TCP'
  /** Nothing else justifies a difference: it protects the mesh's security, or Envoy has no means to avoid it. */
  readonly cause: 'security' | 'envoy'
  readonly difference: string
  readonly reason: string
  readonly remedy: string
}

export const DIFFERENCES = {
  // HTTP and HTTP/1.1

  // HTTP/2 and gRPC

  // WebSocket and TCP
} satisfies Record<string, Difference>

export type DifferenceId = keyof typeof DIFFERENCES
