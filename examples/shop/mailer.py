# Sends one mail, which comes as JSON on stdin.
import json, os, sys

mail = json.load(sys.stdin)
with open(os.environ['MAIL_FILE'], 'a') as file:
    file.write(f"{os.environ['ZMQNET_ID']} to {mail['to']}: {mail['text']} (Python)\n")
