import { setTimeout as pause } from 'node:timers/promises'
import type { PageShell } from './page-shell.ts'
import type { OutputStep, PromptStep } from './page-steps.ts'
import { matchesShown } from './shown-output.ts'

interface Terminal {
  readonly printed: () => string
  /** The length of the output that the page has dealt with. */
  readLength: number
}

/** The Node prompts of a page, by their names. Each starts with its first block, and ends with `process.exit()`. */
export class PageTerminals {
  readonly #shell: PageShell
  readonly #patienceMs: number
  readonly #terminals = new Map<string, Terminal>()

  constructor(shell: PageShell, patienceMs: number) {
    this.#shell = shell
    this.#patienceMs = patienceMs
  }

  async #open(name: string): Promise<Terminal> {
    const { printed } = await this.#shell.run(`start_prompt ${name}`)
    const terminal = { printed, readLength: 0 }
    this.#terminals.set(name, terminal)
    return terminal
  }

  async type({ line, prompt, code }: PromptStep): Promise<void> {
    const terminal = this.#terminals.get(prompt) ?? (await this.#open(prompt))
    terminal.readLength = terminal.printed().length
    const result = await this.#shell.run(`type_at_prompt ${prompt} ${Buffer.from(code).toString('base64')}`)
    const output = terminal.printed().slice(terminal.readLength)
    const isLastBlock = /^process\.exit\(\)$/m.test(code)
    const expectedCode = isLastBlock ? 1 : 0
    if (result.code !== expectedCode || /^Uncaught/m.test(output))
      throw new Error(`line ${line}: ${code}\nprinted:\n${output}`)
    if (isLastBlock) this.#terminals.delete(prompt)
  }

  /** Waits for the shown text. It must be all that the prompt has printed since its last block of code or output. */
  async expectOutput({ line, prompt, output }: OutputStep): Promise<void> {
    const terminal = this.#terminals.get(prompt)
    if (terminal === undefined) throw new Error(`line ${line}: the prompt '${prompt}' is not open`)
    const end = Date.now() + this.#patienceMs
    for (;;) {
      const unread = terminal.printed().slice(terminal.readLength)
      if (matchesShown(output, unread)) {
        terminal.readLength += unread.length
        return
      }
      if (Date.now() > end) throw new Error(`line ${line}: expected:\n${output}\nprinted:\n${unread}`)
      await pause(20)
    }
  }
}
