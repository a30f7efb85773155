/**
 * The customization hash, which distinguishes a discovery chain with overrides from the same chain without them.
 *
 * Proxies on both sides of a federation use it in cluster names, so it must equal Consul's exactly: 64-bit FNV-1 over
 * the structure of the overrides.
 *
 * Source: docs/protocol/federation.md §8.
 */
import type { Nanoseconds } from '#base'

/** The overrides that affected compilation. An override that had no effect is empty or 0. */
export interface EffectiveOverrides {
  readonly meshGatewayMode: string
  readonly protocol: string
  readonly connectTimeoutNs: Nanoseconds
}

const BASIS = 14_695_981_039_346_656_037n
const PRIME = 1_099_511_628_211n

/** FNV-1: multiply, then XOR. */
function fnv1(bytes: Uint8Array): bigint {
  let hash = BASIS
  for (const byte of bytes) hash = BigInt.asUintN(64, hash * PRIME) ^ BigInt(byte)
  return hash
}

const ofText = (text: string) => fnv1(Buffer.from(text))

function ofPair(first: bigint, second: bigint): bigint {
  const bytes = Buffer.alloc(16)
  bytes.writeBigUInt64LE(first, 0)
  bytes.writeBigUInt64LE(second, 8)
  return fnv1(bytes)
}

function ofDuration(ns: Nanoseconds): bigint {
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64LE(BigInt(ns))
  return fnv1(bytes)
}

/** Up to eight hex digits; empty when nothing was overridden. */
export function customizationHash({ meshGatewayMode, protocol, connectTimeoutNs }: EffectiveOverrides): string {
  if (meshGatewayMode === '' && protocol === '' && connectTimeoutNs === 0) return ''
  const gateway = ofText('MeshGatewayConfig') ^ ofPair(ofText('Mode'), ofText(meshGatewayMode))
  const hash =
    ofText('') ^
    ofPair(ofText('OverrideMeshGateway'), gateway) ^
    ofPair(ofText('OverrideProtocol'), ofText(protocol)) ^
    ofPair(ofText('OverrideConnectTimeout'), ofDuration(connectTimeoutNs))
  return hash.toString(16).slice(0, 8)
}
