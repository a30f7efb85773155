/**
 * The accuracy of the latency sketch, and its packed form.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VarintReader, VarintWriter } from './packing.ts'
import { LatencySketch, MAX_SKETCH_BYTES } from './sketch.ts'

function packed(sketch: LatencySketch): Uint8Array {
  const packer = new VarintWriter()
  sketch.pack(packer)
  return packer.finish()
}

test('percentiles of merged sketches are within 4 % from 10 µs to 50 minutes', () => {
  const values = Array.from({ length: 5000 }, (_, at) => 0.01 * 3e8 ** (at / 4999))
  const parts = [new LatencySketch(), new LatencySketch(), new LatencySketch()]
  for (const [at, ms] of values.entries()) parts[at % 3]?.add(ms)
  const merged = new LatencySketch()
  for (const part of parts) merged.merge(packed(part))
  assert.equal(merged.count, values.length)
  for (const [at, exact] of values.entries()) {
    const found = merged.quantile((at + 1) / values.length) ?? 0
    assert.ok(Math.abs(found / exact - 1) <= 0.04, `${found} for ${exact}`)
  }
})

test('values beyond the range count in the outermost buckets, and a cleared sketch has no percentiles', () => {
  const sketch = new LatencySketch()
  sketch.add(0)
  sketch.add(1e12)
  assert.equal(sketch.quantile(0.5), 0.01)
  assert.ok((sketch.quantile(1) ?? 0) > 3_000_000)
  sketch.clear()
  assert.deepEqual([sketch.quantile(0.5), sketch.points()], [null, []])
})

test('integers survive packing up to 2^53', () => {
  const values = [0, 127, 128, 2 ** 32, Number.MAX_SAFE_INTEGER]
  const packer = new VarintWriter()
  for (const value of [...values, 2 ** 60]) packer.uint(value)
  const unpacker = new VarintReader(packer.finish())
  for (const value of [...values, Number.MAX_SAFE_INTEGER]) assert.equal(unpacker.uint(), value)
})

test('arbitrary bytes merge into a sketch of bounded size with finite percentiles', () => {
  const sketch = new LatencySketch()
  for (let seed = 0; seed < 512; seed++) {
    sketch.merge(Uint8Array.from({ length: seed * 5 }, (_, at) => (seed % 2 === 0 ? seed / 2 : seed * at * at + at)))
  }
  assert.ok(Number.isFinite(sketch.count) && Number.isFinite(sketch.quantile(0.99)))
  assert.ok(packed(sketch).length <= MAX_SKETCH_BYTES)
})
