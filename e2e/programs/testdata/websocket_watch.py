# This prints the first event of the key "k". The arguments are the URL and, optionally, an origin to replace the library's own.

import sys

import websocket

url, *origin = sys.argv[1:]
connection = websocket.create_connection(url, origin=origin[0]) if origin else websocket.create_connection(url)
connection.send('{"create_request": {"key": "aw==", "start_revision": 1}}')
connection.recv()  # It confirms the watch.
print(connection.recv())
