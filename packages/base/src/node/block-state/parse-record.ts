import { constants } from 'node:buffer'

const QUOTE = 0x22
const BACKSLASH = 0x5c
const COMMA = 0x2c
const OPEN_LIST = 0x5b
const CLOSE_LIST = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d

function endOfString(json: Buffer, start: number): number {
  let at = start + 1
  while (at < json.length && json[at] !== QUOTE) at += json[at] === BACKSLASH ? 2 : 1
  return at
}

/** Parses the items of a list one by one. `json` is the text between its brackets. */
function parseItems(json: Buffer): unknown[] {
  const items: unknown[] = []
  let start = 0
  let depth = 0
  for (let at = 0; start < json.length; at += 1) {
    const byte = json[at]
    if (byte === QUOTE) at = endOfString(json, at)
    else if (byte === OPEN_LIST || byte === OPEN_OBJECT) depth += 1
    else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) depth -= 1
    else if (byte === undefined || (byte === COMMA && depth === 0)) {
      items.push(JSON.parse(json.toString('utf8', start, at)))
      start = at + 1
    }
  }
  return items
}

/** Parses an authenticated list of events, or `{ id, events }`. A snapshot may be longer than the longest string. */
export function parseRecord(json: Buffer, longest: number = constants.MAX_STRING_LENGTH): unknown {
  if (json.length <= longest) return JSON.parse(json.toString())
  const first = json.indexOf(OPEN_LIST)
  const last = json.lastIndexOf(CLOSE_LIST)
  const events = parseItems(json.subarray(first + 1, last))
  if (first === 0) return events
  return { ...(JSON.parse(`${json.toString('utf8', 0, first)}0${json.toString('utf8', last + 1)}`) as object), events }
}
