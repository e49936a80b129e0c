// Stops a process while it is above its quota, as a cgroup does, but without a privilege. This is a thread of its own,
// because a busy fleet would delay the timer.

import { workerData } from 'node:worker_threads'
import { cpuMs } from '../process-use.ts'

const { pid, cores } = workerData as { readonly pid: number; readonly cores: number }
let [creditMs, usedMs, at] = [0, cpuMs(pid) ?? 0, performance.now()]
setInterval(() => {
  const [used, now] = [cpuMs(pid) ?? usedMs, performance.now()]
  creditMs = Math.min(creditMs + cores * (now - at) - (used - usedMs), cores * 1000)
  ;[usedMs, at] = [used, now]
  process.kill(pid, creditMs < 0 ? 'SIGSTOP' : 'SIGCONT')
}, 50)
