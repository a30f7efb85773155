/**
 * Encodes a cluster's endpoints (ClusterLoadAssignment) incrementally. Typically only one of thousands of endpoints
 * changes, so each is encoded once and the bytes are concatenated.
 *
 * This works because protobuf allows fields in any order, and merges concatenated messages.
 *
 * Source: Envoy's endpoint.proto (ClusterLoadAssignment.endpoints) and endpoint_components.proto
 * (LocalityLbEndpoints.lb_endpoints).
 */
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { ChunkedListMemo } from '#base'
import type { EnvoyMessageCodec, Message } from '../messages.ts'
import type { LoadAssignment } from '../resources/kinds.ts'
import { joined, totalByteLength } from './wire.ts'

type LbEndpoint = Message<'envoy.config.endpoint.v3.LbEndpoint'>

/** The field number of both `ClusterLoadAssignment.endpoints` and `LocalityLbEndpoints.lb_endpoints`. */
const ENDPOINTS_FIELD_NUMBER = 2

/** Returns the field's tag and length prefix. */
const head = (bytes: number): Uint8Array =>
  new BinaryWriter().tag(ENDPOINTS_FIELD_NUMBER, WireType.LengthDelimited).uint32(bytes).finish()

/** Encodes ClusterLoadAssignment messages. */
export class LoadAssignmentEncoder {
  readonly #messages: EnvoyMessageCodec
  /** Memoized bytes of each endpoint, including its tag and length. */
  readonly #endpoints = new WeakMap<object, Uint8Array>()
  readonly #chunks = new ChunkedListMemo((endpoints: readonly LbEndpoint[]) => [
    joined(endpoints.map((each) => this.#endpoint(each))),
  ])

  constructor(messages: EnvoyMessageCodec) {
    this.#messages = messages
  }

  /**
   * Returns the message as chunks to concatenate.
   *
   * @throws XDS_MESSAGE_INVALID
   */
  parts({ endpoints = [], ...assignment }: LoadAssignment): readonly Uint8Array[] {
    const localities = endpoints.flatMap(({ lb_endpoints = [], ...locality }) => {
      const parts = [
        this.#messages.bytes('envoy.config.endpoint.v3.LocalityLbEndpoints', locality),
        ...this.#chunks.get(lb_endpoints),
      ]
      return [head(totalByteLength(parts)), ...parts]
    })
    return [this.#messages.bytes('envoy.config.endpoint.v3.ClusterLoadAssignment', assignment), ...localities]
  }

  #endpoint(endpoint: LbEndpoint): Uint8Array {
    const known = this.#endpoints.get(endpoint)
    if (known) return known
    const message = this.#messages.bytes('envoy.config.endpoint.v3.LbEndpoint', endpoint)
    const bytes = joined([head(message.length), message])
    this.#endpoints.set(endpoint, bytes)
    return bytes
  }
}
