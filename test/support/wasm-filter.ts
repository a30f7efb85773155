/**
 * A minimal WebAssembly filter for Envoy that adds a response header. Assembles the few functions that the host
 * requires as raw bytes.
 *
 * Source: the Proxy-Wasm ABI 0.2.1; the binary format of WebAssembly 1.0.
 */

/** All numbers here are below 128, so each encodes as one byte. */
const list = (items: readonly (readonly number[])[]): number[] => [items.length, ...items.flat()]
const sized = (bytes: readonly number[]): number[] => [bytes.length, ...bytes]
const section = (id: number, bytes: readonly number[]): number[] => [id, ...sized(bytes)]
const text = (value: string): number[] => sized([...Buffer.from(value)])

const I32 = 0x7f
const type = (parameters: number, results: number) => [
  0x60,
  ...sized(Array(parameters).fill(I32)),
  ...sized(Array(results).fill(I32)),
]
const body = (...code: readonly number[]) => sized([0, ...code, 0x0b])
const constant = (value: number) => [0x41, value]
const exported = (name: string, index: number) => [...text(name), 0, index]

const RESPONSE_HEADERS = 2
const CALL = 0x10
const DROP = 0x1a
/** Address that `malloc` returns for the host to write to. The filter never reads it. */
const FREE = 63

/** @param name - header name, in lower case. Name and value must be shorter than 30 characters. */
export function headerFilter(name: string, value: string): Buffer {
  const [atName, atValue] = [0, 30]
  const data = (at: number, bytes: string) => [0, ...constant(at), 0x0b, ...text(bytes)]
  return Buffer.from([
    ...[0x00, 0x61, 0x73, 0x6d, 0x01, 0x00, 0x00, 0x00],
    ...section(1, list([type(0, 0), type(1, 1), type(2, 0), type(2, 1), type(3, 1), type(5, 1)])),
    ...section(2, list([[...text('env'), ...text('proxy_add_header_map_value'), 0, 5]])),
    ...section(3, list([[0], [1], [2], [3], [4]])),
    ...section(5, list([[0, 1]])),
    ...exportSection(),
    ...section(
      10,
      list([
        body(),
        body(...constant(FREE)),
        body(),
        body(...constant(1)),
        body(
          ...[...constant(RESPONSE_HEADERS), ...constant(atName), ...constant(name.length)],
          ...[...constant(atValue), ...constant(value.length), CALL, 0, DROP],
          ...constant(0),
        ),
      ]),
    ),
    ...section(11, list([data(atName, name), data(atValue, value)])),
  ])
}

/** This section is longer than 127 bytes, so its size takes two bytes. */
function exportSection(): number[] {
  const bytes = list([
    [...text('memory'), 2, 0],
    exported('proxy_abi_version_0_2_1', 1),
    exported('malloc', 2),
    exported('proxy_on_context_create', 3),
    exported('proxy_on_vm_start', 4),
    exported('proxy_on_configure', 4),
    exported('proxy_on_response_headers', 5),
  ])
  return [7, (bytes.length & 0x7f) | 0x80, bytes.length >> 7, ...bytes]
}
