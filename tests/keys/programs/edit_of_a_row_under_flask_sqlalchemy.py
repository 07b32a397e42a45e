"""A route edits a row from a function that uses Flask-SQLAlchemy's session, and commits. Edited hits are saved too."""

import os

import flask
import sqlalchemy as sa
from flask_sqlalchemy import SQLAlchemy

import peerage

app = flask.Flask(__name__)
app.config["SQLALCHEMY_DATABASE_URI"] = os.environ["TEST_URL"]
db = SQLAlchemy(app)


class User(db.Model):
    id = sa.Column(sa.Integer, primary_key=True)
    name = sa.Column(sa.Text)


@peerage.cache(ttl="1h", pickle=True).cached
def find(pk):
    print("run")
    return db.session.get(User, pk)


@app.put("/<name>")
def rename(name):
    find(1).name = name
    db.session.commit()
    return db.session.scalar(sa.select(User.name))


with app.app_context():
    db.create_all()
    db.session.add(User(id=1))
    db.session.commit()
for name in "ann", "bob", "cyd":
    print(app.test_client().put(f"/{name}").text)
