/**
 * Everything that happens on a peering's authenticated stream: exports, imports and heartbeats.
 */
export { type PeerConnection, type PeerStreamOptions, runPeerStream } from './run-stream.ts'
