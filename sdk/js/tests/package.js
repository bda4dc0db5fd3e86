// Imports the built package for the tests in Node.js. tests/scripts/languages sets the environment.

import { env } from "node:process";
import { pathToFileURL } from "node:url";

export const directory = env.MEETPOINT_NPM_PACKAGE;
export const importFile = (name) => import(`${pathToFileURL(directory)}/${name}`);

export const meetpoint = await importFile("index.node.js");
export const options = { server: env.MEETPOINT_URL, joinToken: env.MEETPOINT_TOKEN };
