# Sends the mail for one order, which comes as JSON on stdin.
import json, os, sys

order = json.load(sys.stdin)
with open(os.environ['MAIL_FILE'], 'a') as mail:
    mail.write(f"{order['id']} to {order['email']}: thank you for buying {order['item']} (Python)\n")
