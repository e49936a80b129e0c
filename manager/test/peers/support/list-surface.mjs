// Writes each export, error code, command and flag of an installed package to a file, one a line.
//
//   node list-surface.mjs PACKAGE FILE
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import util from 'node:util'

const [, , directory, file] = process.argv
const { exports, bin } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'))
const urlOf = (path) => pathToFileURL(join(directory, path)).href
const lines = []
let command = ''

// The help omits aliases, so the flags come from the parser. The error ends each command before it does anything.
util.parseArgs = ({ options }) => {
  lines.push(command)
  for (const [name, { type, short, multiple }] of Object.entries(options)) {
    lines.push(`${command} --${name}: ${type}`)
    if (short) lines.push(`${command} -${short}: --${name}`)
    if (multiple) lines.push(`${command} --${name}: repeated`)
  }
  throw new Error('listed')
}
syncBuiltinESMExports()
process.exit = () => undefined

for (const [entry, { default: path }] of Object.entries(exports).filter(([, target]) => target.default))
  for (const [name, value] of Object.entries(await import(urlOf(path)))) {
    lines.push(`${entry} exports ${name}: ${typeof value}`)
    if (name.endsWith('_ERROR_CODES')) lines.push(...value.map((code) => `${name} has ${code}`))
  }

const print = (name, ...args) => String(execFileSync(process.execPath, [join(directory, bin[name]), ...args]))
const ofManager = JSON.parse(print('leastwise', 'help', '--json')).map(({ name }) => name)
const commands = {
  leastwise: ofManager,
  'leastwise-orchestrator': ofManager,
  'leastwise-log': print('leastwise-log', '--help').match(/(?<=leastwise-log )\w+/g),
}
for (const [name, path] of Object.entries(bin))
  for (const words of commands[name] ?? ['PATH']) {
    command = `${name} ${words}`
    process.argv = [process.execPath, path, ...words.split(' ')]
    await import(`${urlOf(path)}?${words}`)
  }
writeFileSync(file, lines.join('\n'))
process.exitCode = 0
