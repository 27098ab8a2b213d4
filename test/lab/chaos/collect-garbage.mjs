// Loaded into each process of a soak (node --import): collects all garbage now and then, and gives the
// memory back. V8 itself puts that off in a process that does little, for hours, and its memory grows
// by some megabytes an hour until then; what a soak is to find is what is still held afterwards.

import { Session } from 'node:inspector'

const EVERY_MS = Number(new URL(import.meta.url).searchParams.get('ms') ?? 10_000)

const session = new Session()
session.connect()
// What V8 does when the system is short of memory: several rounds, which compact, too.
setInterval(() => session.post('HeapProfiler.collectGarbage'), EVERY_MS).unref()
