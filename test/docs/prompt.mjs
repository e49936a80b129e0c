// Node's own prompt, for a page. Each line of the input has a code block in base64, and a file to create afterwards.
import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { start } from 'node:repl'
import { PassThrough } from 'node:stream'

const keyboard = new PassThrough()
const prompt = start({ input: keyboard, output: process.stdout, prompt: '', useGlobal: true, ignoreUndefined: true })

/** Resolves when the prompt asks for the next line. */
function typeLine(line) {
  return new Promise((resolve) => {
    prompt.displayPrompt = () => setImmediate(resolve)
    keyboard.write(`${line}\n`)
  })
}

for await (const request of createInterface(process.stdin)) {
  const [block, doneFile] = request.split(' ')
  for (const line of Buffer.from(block, 'base64').toString().split('\n')) await typeLine(line)
  writeFileSync(doneFile, '')
}
