import { Readable, Writable } from 'node:stream'
import { runCommandLine } from '../../../packages/cli/src/command-line.ts'

export interface Outcome {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
  readonly stdout: string
  readonly stderr: string
}

/** Keeps what is written to it. */
function record(): { readonly stream: Writable; readonly text: () => string } {
  const chunks: Buffer[] = []
  const stream = new Writable({
    write: (chunk: Buffer, _encoding, done) => {
      chunks.push(chunk)
      done()
    },
  })
  return { stream, text: () => Buffer.concat(chunks).toString() }
}

/** Runs an operator's command, as a process of its own would, but in this one: to start one takes longer than most commands. */
export async function operate(args: readonly string[], input: Uint8Array | string = ''): Promise<Outcome> {
  const [stdout, stderr] = [record(), record()]
  const stdin = Readable.from([Buffer.from(input)])
  const code = await runCommandLine(args, { stdin, stdout: stdout.stream, stderr: stderr.stream })
  return { code, signal: null, stdout: stdout.text(), stderr: stderr.text() }
}

/** Puts options before the `--` of a command line. */
export function withOptions(args: readonly string[], ...options: readonly string[]): readonly string[] {
  const at = args.indexOf('--')
  return at < 0 ? [...args, ...options] : [...args.slice(0, at), ...options, ...args.slice(at)]
}

/** The code of a refusal, proven to have come out right: exit code, one line for people, one object for machines. */
export function refusalCode({ code, stdout, stderr }: Outcome): string {
  const lines = stdout.split('\n').filter((line) => line !== '' && !line.includes('"event"'))
  if (lines.length !== 1) throw new Error(`expected one JSON object, saw ${lines.length}: ${stdout}${stderr}`)
  const { error } = JSON.parse(lines[0]!) as { readonly error?: { readonly code: string; readonly message: string } }
  if (error === undefined) throw new Error(`expected a refusal, saw ${stdout}`)
  if (!stderr.includes(`leastwise: ${error.code}: ${error.message}\n`))
    throw new Error(`standard error does not say ${error.code}: ${stderr}`)
  if (error.code === 'INTERNAL') throw new Error(`an internal error came out: ${stderr}`)
  if (/\n\s+at /.test(stderr)) throw new Error(`a stack came out: ${stderr}`)
  if (code !== (error.code === 'USAGE' ? 2 : 1)) throw new Error(`${error.code} ended with exit code ${String(code)}`)
  return error.code
}

/** The answer of a command that must succeed. */
export function answerOf<Answer>(
  { code, stdout, stderr }: Outcome,
  read: (text: string) => Answer = (text) => JSON.parse(text) as Answer,
): Answer {
  if (code !== 0) throw new Error(`the command ended with ${String(code)}: ${stderr}`)
  if (stderr !== '') throw new Error(`the command complained: ${stderr}`)
  return read(stdout)
}
