package backup

import _ "trine/tests/support/protocols"
