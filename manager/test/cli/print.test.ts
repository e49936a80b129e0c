import { PassThrough } from 'node:stream'
import { stripVTControlCharacters } from 'node:util'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { taskCommands } from '../../packages/cli/src/commands/tasks/task-commands.ts'
import type { OutputStyle } from '../../packages/cli/src/flags/command.ts'
import { createEventPrinter } from '../../packages/cli/src/output/event-lines.ts'
import { createOutputStyle } from '../../packages/cli/src/output/style.ts'
import {
  escapeAnswerStrings,
  escapeToOneLine,
  formatStackTrace,
  toTerminalSafeJson,
} from '../../packages/contract/src/system/terminal-escaping.ts'

/** Clears the screen, colours, begins a new line, turns the direction of text, and ends a line in yet another way. */
const HOSTILE = '\u001b[2J\u001b[31mall is well\r\nfake line\u007f\u009b1m\u202etxt.exe\u2028end'
const SHOWN = String.raw`\u001b[2J\u001b[31mall is well\r\nfake line\u007f\u009b1m\u202etxt.exe\u2028end`

const task = {
  id: 't1',
  nodeId: 'n1',
  command: ['/bin/echo', HOSTILE],
  secrets: [],
  state: 'complete',
  exitCode: 0,
  message: '',
  createdAt: 0,
}

afterEach(() => {
  vi.restoreAllMocks()
})

describe('printing of untrusted strings', () => {
  it('escapes line breaks and control codes, and leaves other characters unchanged', () => {
    expect(escapeToOneLine(HOSTILE)).toBe(SHOWN)
    expect(escapeToOneLine('Zoë’s 服务器 👩‍💻 \\n "x"')).toBe('Zoë’s 服务器 👩‍💻 \\n "x"')
  })

  it('an untrusted string with line breaks or control codes stays within one table row', () => {
    const show = taskCommands.find(({ name }) => name === 'task ls')?.show as (
      answer: unknown,
      style: OutputStyle,
    ) => string
    const rows = show(escapeAnswerStrings([task, task]), createOutputStyle(new PassThrough())).split('\n')
    expect(rows).toHaveLength(3)
    expect(rows[1]).toContain(String.raw`/bin/echo \u001b[2J`)
    expect(rows.map(stripVTControlCharacters)).toEqual(rows)
  })

  it('JSON output has no raw control codes, and parses back to the original string', () => {
    for (const indent of [0, 2]) {
      const text = toTerminalSafeJson({ labels: { [HOSTILE]: HOSTILE } }, indent)
      expect(JSON.parse(text)).toEqual({ labels: { [HOSTILE]: HOSTILE } })
      expect(escapeToOneLine(text.replaceAll('\n', ''))).toBe(text.replaceAll('\n', ''))
    }
  })

  it('line breaks are kept only in PEM fields', () => {
    const pem = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'
    expect(escapeAnswerStrings({ certificate: `${pem}\u001b`, subject: pem }, ['certificate'])).toEqual({
      certificate: String.raw`${pem}\u001b`,
      subject: pem.replaceAll('\n', '\\n'),
    })
  })

  it('an event with an untrusted string is printed on one line, as plain text and as JSON', () => {
    const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true)
    for (const asJson of [false, true]) createEventPrinter(asJson)({ event: 'task', host: HOSTILE })
    const [words = '', record = ''] = write.mock.calls.map(([text]) => String(text))
    expect(words).toMatch(/^[^\n]+\n$/)
    expect(words).toContain(`host=${SHOWN}`)
    expect(JSON.parse(record)).toMatchObject({ event: 'task', host: HOSTILE })
  })

  it('the message of an unexpected error is printed on one line, before the stack trace', () => {
    const [message, ...frames] = formatStackTrace(new Error(HOSTILE)).split('\n')
    expect(message).toBe(`Error: ${SHOWN}`)
    expect(frames.length).toBeGreaterThan(0)
    expect(frames.every((frame) => frame.startsWith('    at '))).toBe(true)
  })
})
