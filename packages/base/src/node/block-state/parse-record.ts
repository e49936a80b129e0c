// Parses the JSON of a record. A snapshot can be longer than the longest string, and is then parsed event by event. The
// record is authenticated first, so the text is always one that we have written.

import { constants } from 'node:buffer'

const QUOTE = 0x22
const COMMA = 0x2c
const BACKSLASH = 0x5c
const OPEN_LIST = 0x5b
const CLOSE_LIST = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d

function findClosingQuote(json: Buffer, openingQuote: number): number {
  let offset = openingQuote + 1
  while (offset < json.length && json[offset] !== QUOTE) offset += json[offset] === BACKSLASH ? 2 : 1
  return offset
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

/** Parses the items of a list one by one. `json` is the text between its brackets. */
function parseItems(json: Buffer): unknown[] {
  const items: unknown[] = []
  let start = 0
  while (start < json.length) {
    const end = findEndOfItem(json, start)
    items.push(JSON.parse(json.toString('utf8', start, end)))
    start = end + 1
  }
  return items
}

/** Parses the list of events in a state file's record, or the `{ id, events }` of a store's record. */
export function parseRecord(json: Buffer, longest: number = constants.MAX_STRING_LENGTH): unknown {
  if (json.length <= longest) return JSON.parse(json.toString())
  const listStart = json.indexOf(OPEN_LIST)
  const listEnd = json.lastIndexOf(CLOSE_LIST)
  const events = parseItems(json.subarray(listStart + 1, listEnd))
  // A state file's record is only the list. In a store's record, the fields around the list are parsed without it.
  if (listStart === 0) return events
  const withoutEvents = json.toString('utf8', 0, listStart + 1) + json.toString('utf8', listEnd)
  return { ...(JSON.parse(withoutEvents) as object), events }
}
