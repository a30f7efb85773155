/**
 * Decoding of text files as Windows editors and shells save them, and of bytes that are not text.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { decodeFileText } from './file-text.ts'

const TEXT = 'key_prefix "büro/€/😀" {\n  policy = "read"\n}\n'

/** Encodes UTF-16 with a byte order mark. */
function utf16(text: string, order: 'little' | 'big'): Buffer {
  const bytes = Buffer.from(`\uFEFF${text}`, 'utf16le')
  return order === 'little' ? bytes : bytes.swap16()
}

test('decodeFileText() reads UTF-8 with and without a BOM, and UTF-16 in both byte orders', () => {
  assert.equal(decodeFileText(Buffer.from(TEXT), 'f'), TEXT)
  assert.equal(decodeFileText(Buffer.from(`\uFEFF${TEXT}`), 'f'), TEXT)
  assert.equal(decodeFileText(utf16(TEXT, 'little'), 'f'), TEXT)
  assert.equal(decodeFileText(utf16(TEXT, 'big'), 'f'), TEXT)
  assert.equal(decodeFileText(Buffer.alloc(0), 'f'), '')
})

test('decodeFileText() rejects other encodings, and names the file and the line', () => {
  const refused = (bytes: Buffer, line: number) =>
    assert.throws(() => decodeFileText(bytes, 'p.hcl'), {
      code: 'TEXT_ENCODING',
      message: `Cannot read "p.hcl": line ${line} is not UTF-8. Save the file as UTF-8`,
    })
  refused(Buffer.from('# ok\nkey "b\u00fcro" {}\n', 'latin1'), 2)
  refused(Buffer.from('key "b\u00fcro"', 'latin1'), 1)
  // UTF-16 without a BOM.
  refused(Buffer.from('{"a": 1}', 'utf16le'), 1)
  // Half a character at the end.
  refused(utf16('{}', 'little').subarray(0, -1), 1)
  refused(Buffer.from('one\ntwo\n\xe2\x82', 'latin1'), 3)
})

test('decodeFileText() decodes accepted input losslessly', () => {
  const random = seededRandom(11)
  for (let round = 0; round < 2_000; round++) {
    const bytes = Buffer.from(Array.from({ length: 1 + random.int(12) }, () => random.int(256)))
    let text: string
    try {
      text = decodeFileText(bytes, 'f')
    } catch {
      continue
    }
    const ways = [Buffer.from(text), Buffer.from(`\uFEFF${text}`), utf16(text, 'little'), utf16(text, 'big')]
    assert.ok(
      ways.some((way) => way.equals(bytes)),
      bytes.toString('hex'),
    )
  }
})
