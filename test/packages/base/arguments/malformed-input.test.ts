import {
  byteCursor,
  decodeBase36,
  decodeBase64,
  decodeJoinToken,
  decodeUnlockKey,
  decodeUnpaddedBase64,
  equalBytes,
  findCredential,
} from '@leastwise/base'
import { TokenError } from 'leastwise/tokens'
import { expect, it } from 'vitest'

const TOKEN = `SWMTKN-1-${'0'.repeat(50)}-${'0'.repeat(25)}`

it.each([
  [`${TOKEN}000`, 'more than 87 characters'],
  [` ${TOKEN}`, 'white space'],
  [TOKEN.toLowerCase(), 'does not start with SWMTKN-'],
  [TOKEN.slice(0, -1), '84 characters instead of 85'],
])('the refusal of the join token %j names its fault', (text, fault) => {
  expect(() => decodeJoinToken(text, TokenError)).toThrow(fault)
})

it.each([
  ['two different tokens', `${TOKEN} ${TOKEN.replace('0', '1')}`, '2 different join tokens'],
  ['one byte more than 1 MiB', TOKEN.padEnd(2 ** 20 + 1), 'more than 1048576 bytes'],
])('no join token is taken from a text with %s', (_, text, fault) => {
  expect(() => findCredential('join token', text, (message) => new Error(message))).toThrow(fault)
})

it.each([' ', '\n', '\r\n'])('the refusal of a token or a key with %j inside names that cause', (gap) => {
  const find = (kind: 'join token' | 'unlock key', text: string) =>
    findCredential(kind, `${text.slice(0, 30)}${gap}${text.slice(30)}`, (message) => new Error(message))
  const cause = 'a space or a line break inside'
  expect(() => decodeJoinToken(find('join token', TOKEN), TokenError)).toThrow(cause)
  expect(() => decodeUnlockKey(find('unlock key', `SWMKEY-1-${'A'.repeat(43)}`), TokenError)).toThrow(cause)
})

it.each(['!A==', 'AAAAA'])('%s is not base64', (text) => expect(decodeBase64(text)).toBeNull())

it('unpadded base64 has no second spelling with padding', () => expect(decodeUnpaddedBase64('AA==')).toBeNull())

it('the refusal of an empty unlock key says so', () =>
  expect(() => decodeUnlockKey('', TokenError)).toThrow('it is empty'))

it('1! is not a number in base 36', () => expect(decodeBase36('1!', 1)).toBeNull())

it('bytes do not equal their prefix', () => expect(equalBytes(Uint8Array.of(1), Uint8Array.of(1, 0))).toBe(false))

it('a cursor returns no field that lacks its last byte', () => {
  expect(() => byteCursor(Uint8Array.of(1), () => new Error('too short')).bytes(2)).toThrow('too short')
})
