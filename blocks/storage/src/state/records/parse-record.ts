// Parses the JSON of a record. A large one is parsed event by event, because it would block the event loop, and can be
// longer than the longest string. The record is authenticated first, so the text is always one that we have written.

import { inSlices } from '@leastwise/base/node/in-slices.ts'

const MAX_WHOLE_BYTES = 8 * 1024 * 1024

const QUOTE = 0x22
const COMMA = 0x2c
const BACKSLASH = 0x5c
const OPEN_LIST = 0x5b
const CLOSE_LIST = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d

/** An odd number of backslashes escapes the byte after them. */
function isEscaped(json: Buffer, offset: number): boolean {
  let backslashes = 0
  while (json[offset - backslashes - 1] === BACKSLASH) backslashes += 1
  return backslashes % 2 === 1
}

function findClosingQuote(json: Buffer, openingQuote: number): number {
  let offset = json.indexOf(QUOTE, openingQuote + 1)
  while (isEscaped(json, offset)) offset = json.indexOf(QUOTE, offset + 1)
  return offset === -1 ? json.length : offset
}

/** Returns the offset of the comma after the item that begins at `start`, or the end of the text. */
function findEndOfItem(json: Buffer, start: number): number {
  let depth = 0
  for (let offset = start; offset < json.length; offset += 1) {
    const byte = json[offset]
    if (byte === QUOTE) offset = findClosingQuote(json, offset)
    else if (byte === OPEN_LIST || byte === OPEN_OBJECT) depth += 1
    else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) depth -= 1
    else if (byte === COMMA && depth === 0) return offset
  }
  return json.length
}

/** Yields the text of each item of a list. `json` is the text between its brackets. */
function* itemsOf(json: Buffer): Generator<string, void, void> {
  let start = 0
  while (start < json.length) {
    const end = findEndOfItem(json, start)
    yield json.toString('utf8', start, end)
    start = end + 1
  }
}

/** Parses the list of events in a state file's record, or the `{ id, events }` of a store's record. */
export async function parseRecord(json: Buffer, longest: number = MAX_WHOLE_BYTES): Promise<unknown> {
  if (json.length <= longest) return JSON.parse(json.toString())
  const listStart = json.indexOf(OPEN_LIST)
  const listEnd = json.lastIndexOf(CLOSE_LIST)
  const events: unknown[] = []
  await inSlices(itemsOf(json.subarray(listStart + 1, listEnd)), (item) => {
    events.push(JSON.parse(item))
  })
  // A state file's record is only the list. In a store's record, the fields around the list are parsed without it.
  if (listStart === 0) return events
  const withoutEvents = json.toString('utf8', 0, listStart + 1) + json.toString('utf8', listEnd)
  return { ...(JSON.parse(withoutEvents) as object), events }
}
