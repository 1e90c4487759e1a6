// prepare.js writes this module. The package reads none of its own files, because an application's bundle lacks them.

/** The version in package.json. */
export declare const version: string;

/** worker/heartbeat_thread.ts and its imports, as one CommonJS script. */
export declare const heartbeatScript: string;
