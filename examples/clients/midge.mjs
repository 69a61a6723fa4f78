#!/usr/bin/env node
// A client of the midge agent on this host. Copy this file: it needs Node.js 26, and no packages.
//
//   midge.mjs members                    prints the live members
//   midge.mjs watch                      prints them again after each change
//   midge.mjs leader                     prints the name of the leader
//   midge.mjs send TEXT                  sends a message to the leader, and prints the answer
//   midge.mjs lock NAME COMMAND ARG...   runs a command while it holds a lock
//   midge.mjs lead COMMAND ARG...        runs a command while this node leads

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import { buffer, json } from 'node:stream/consumers'
import { finished } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'

const socketPath = process.env.MIDGE_API ?? '/run/midge/default.sock'

// Sends a request, and returns the answer as soon as it begins. If the agent refuses the request, the error has a
// `code`: docs/api.md lists them.
async function begin(method, path, signal, body) {
  const answer = await new Promise((resolve, reject) => {
    const options = { socketPath, method, path, signal, headers: { Accept: 'application/json' }, agent: false }
    // EAGAIN: the backlog of the socket is full.
    const fail = error => (error.code === 'EAGAIN' ? setTimeout(send, 20) : reject(error))
    const send = () => http.request(options, resolve).on('error', fail).end(body)
    send()
  })
  if (answer.statusCode < 400) return answer
  const { error, code } = await json(answer)
  throw Object.assign(Error(error), { code })
}

async function ask(method, path, timeout = 10000) {
  // A timer of Node.js has 31 bits, for 24 days.
  return json(await begin(method, path, AbortSignal.timeout(Math.min(Math.ceil(timeout), 2 ** 31 - 1))))
}

export async function members() {
  return (await ask('GET', '/v1/members?state=alive,suspect')).members
}

// Yields each event. Yields null at the start, and after 5 s without an event. Whoever subscribes first, and then asks
// for the state after each event, misses no change.
export async function* events() {
  const silent = new AbortController()
  const timer = setTimeout(() => silent.abort(), 10000)
  const answer = await begin('GET', '/v1/events', silent.signal).finally(() => clearTimeout(timer))
  // The agent sends an empty line every 5 s.
  answer.setEncoding('utf8').setTimeout(10000, () => answer.destroy(Error('the agent is silent')))
  using cleanUp = new DisposableStack()
  cleanUp.defer(() => answer.destroy())
  yield null
  let rest = ''
  for await (const text of answer) {
    const lines = (rest + text).split('\n')
    rest = lines.pop()
    for (const line of lines) yield line ? JSON.parse(line) : null
  }
  throw Error('the agent has ended')
}

// Yields the members, and yields them again after each event.
export async function* watch() {
  let isFirst = true
  for await (const event of events()) {
    if (event || isFirst) yield members()
    isFirst = false
  }
}

export async function leader() {
  return ask('GET', '/v1/leader')
}

// Sends a text or a Buffer to the program that answers messages on the leader, and returns its answer, a Buffer. Waits
// for it up to `wait` seconds.
export async function send(message, wait = 10) {
  const signal = AbortSignal.timeout((wait + 10) * 1000)
  return buffer(await begin('POST', `/v1/send?timeout=${wait}`, signal, message))
}

// Returns milliseconds on a clock that also counts the time for which the machine sleeps.
const now = () => parseFloat(readFileSync('/proc/uptime', 'utf8')) * 1000

// Gives this node a tag, `after` milliseconds from now, until the block or the program ends: `using _ = holdTag('a=b')`
export function holdTag(tag, after = 0) {
  const done = new AbortController()
  const { signal } = done
  const hold = async () => {
    await sleep(after, null, { signal })
    while (true) {
      // The tag lasts as long as the connection. If the agent refuses it or restarts, this loop asks again.
      const answer = begin('POST', `/v1/tags?hold=1&set=${encodeURIComponent(tag)}`, signal)
      await answer.then(lines => finished(lines.resume())).catch(() => {})
      await sleep(1000, null, { signal })
    }
  }
  hold().catch(() => {})
  return { [Symbol.dispose]: () => done.abort() }
}

// Waits until this node leads, then calls work(token, signal). The signal is aborted a quarter of a lease (0.25 s by
// default) before another node can lead. The work has to end within this time. Throws if this node can never lead.
export async function whileLeader(work) {
  // If the leader has no job, the leadership moves to a node with this tag. A job that ends at once must not move it.
  using tag = holdTag('leader-job=yes', 2000)
  const { token, end, confirm } = await firstPromise()
  return await keep(token, end, confirm, work)
}

// Waits until the agent promises that this node leads.
async function firstPromise() {
  for await (const _ of events()) {
    while ((await ask('GET', '/v1/leader?job=1')).valid == 'yes') {
      const confirm = async timeout => {
        // An operator may change the lease at any time.
        const lease = (await ask('GET', '/v1/config', timeout)).lease_ms
        const asked = now()
        const { valid, token } = await ask('GET', `/v1/leader?for=${Math.floor(lease * 5 / 8)}`, timeout)
        return { token, end: valid == 'yes' ? asked + lease * 3 / 8 : 0 }
      }
      const { token, end } = await confirm()
      if (end) return { token, end, confirm }
      await sleep(100)
    }
  }
}

// Takes a lock, and waits for it up to `wait` seconds, then calls work(token, signal). The signal is aborted 1 s before
// another client can get the lock. The work has to end within this time.
export async function withLock(name, wait, work) {
  const path = `/v1/locks/${encodeURIComponent(name)}`
  const { token } = await ask('PUT', `${path}?wait=${wait}`, (wait + 10) * 1000)
  const confirm = async timeout => {
    const asked = now()
    const { left_ms } = await ask('POST', `${path}/renew?token=${token}`, timeout)
    return { token, end: asked + left_ms - 1000 }
  }
  try {
    return await keep(token, (await confirm()).end, confirm, work)
  } finally {
    // Without this request, the agent releases the lock after 10 s.
    await ask('DELETE', `${path}?token=${token}`).catch(() => {})
  }
}

// Calls the work, and aborts its signal at the time `end`. As long as `confirm` returns the same token, it moves `end`.
async function keep(token, end, confirm, work) {
  const lost = new AbortController()
  let works = true
  const renew = async () => {
    while (works) {
      const left = end - now()
      if (left < 1) return lost.abort()
      // This may be two requests, one after the other.
      const next = await confirm(left / 2).catch(error => error)
      // With this code, another client may have the lock already. Any other error is like silence.
      if (next.code == 'lost') return lost.abort()
      if (next.token == token) end = Math.max(end, next.end)
      await sleep(Math.max(end - now(), 0) / 4, null, { ref: false })
    }
  }
  renew()
  try {
    return await work(token, lost.signal)
  } finally {
    works = false
  }
}

// Returns work that runs a command, and kills it when the signal is aborted, and after SIGINT or SIGTERM.
function run([program, ...args]) {
  return (token, signal) => new Promise((resolve, reject) => {
    const env = { ...process.env, MIDGE_TOKEN: token }
    for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => child.kill('SIGKILL'))
    const child = spawn(program, args, { env, signal, killSignal: 'SIGKILL', stdio: 'inherit' })
    child.on('exit', status => {
      // A command that a signal has ended has no status.
      if (!signal.aborted) resolve(status ?? 1)
      else reject(Error('killed the command: this node has lost the lock or the leadership'))
    })
    // Once the command has started, only `exit` says that it has ended.
    child.on('error', error => child.pid || reject(error))
  })
}

function show(rows) {
  console.log(rows.map(({ name, addr, state }) => `${name} ${addr} ${state}\n`).join(''))
}

async function main(command, ...args) {
  if (command == 'members') {
    show(await members())
  } else if (command == 'watch') {
    for await (const rows of watch()) show(rows)
  } else if (command == 'leader') {
    const { name, leader: address, trouble } = await leader()
    console.log(name || address || trouble)
  } else if (command == 'send' && args.length == 1) {
    // An answer may be any bytes.
    process.stdout.write(Buffer.concat([await send(args[0]), Buffer.from('\n')]))
  } else if (command == 'lock' && args.length > 1) {
    process.exitCode = await withLock(args[0], 3600, run(args.slice(1)))
  } else if (command == 'lead' && args.length) {
    process.exitCode = await whileLeader(run(args))
  } else {
    throw Error('midge.mjs members | watch | leader | send TEXT | lock NAME COMMAND... | lead COMMAND...')
  }
}

if (import.meta.main) {
  await main(...process.argv.slice(2)).catch(error => {
    console.error(error.message)
    process.exitCode = 1
  })
}
