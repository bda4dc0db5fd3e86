// Runs the JavaScript member in Node.js.

import { env } from 'node:process';

import { meetpoint, options } from '../../sdk/js/tests/package.js';
import { runMember } from './member.mjs';

const node = await meetpoint.join({ ...options, name: env.MEMBER_NAME });
await runMember(node, Number(env.ROOM_SIZE), console.log);
