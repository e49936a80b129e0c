// This file stands for your database.
import { readFileSync, writeFileSync } from 'node:fs'

// The file has an entry for each machine: { "s42": {}, "s43": {} }
const machines = new Map(Object.entries(JSON.parse(readFileSync('machines.json', 'utf8'))))

export const findMachine = (name) => (machines.has(name) ? { ...machines.get(name), name } : null)

export function setNodeId(name, nodeId) {
  machines.set(name, { nodeId })
  writeFileSync('machines.json', JSON.stringify(Object.fromEntries(machines)))
}
